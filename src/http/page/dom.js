// Builds and updates elements. Strings only ever become text nodes or attribute values, never markup.

function fill(element, attributes, children) {
    for (const [name, value] of Object.entries(attributes)) {
        if (name === "style")
            element.style.cssText = value; // The Content-Security-Policy forbids the attribute.
        else
            element.setAttribute(name, value);
    }
    element.append(...children.flat(Infinity).filter(child => child || child === 0));
    return element;
}

// Children may be nested arrays. Null, false and "" are left out.
export const html = (tag, attributes, ...children) => fill(document.createElement(tag), attributes, children);
export const svg = (tag, attributes, ...children) =>
    fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

export const badge = (tone, text) => html("span", { class: `badge ${tone}` }, text);
export const address = addr => html("bdi", { class: "address" }, addr);
// A host name, if it is known, and its address.
export const machineName = ({ host, addr }) =>
    html("span", { class: "name" }, host && [html("bdi", { class: "host" }, host), " "], address(addr));

// On a narrow screen the label replaces the head of the column.
export const cell = (label, ...content) => html("td", { "data-label": label }, content);
export const table = (heads, rows) => html("div", { class: "card table" }, html("table", {},
    html("thead", {}, html("tr", {}, heads.map(head => html("th", { scope: "col" }, head)))),
    html("tbody", {}, rows)));

const sameTag = (a, b) => a.cloneNode().isEqualNode(b.cloneNode());

function patch(parent, fresh) {
    const old = [...parent.childNodes];
    fresh.forEach((node, i) => {
        if (!old[i])
            parent.append(node);
        else if (old[i].isEqualNode(node))
            return;
        else if (sameTag(old[i], node))
            patch(old[i], [...node.childNodes]);
        else
            old[i].replaceWith(node);
    });
    old.slice(fresh.length).forEach(node => node.remove());
}

// Sets an element's children. Unchanged nodes stay, so a selected command survives the update.
export const show = (id, ...children) => patch(document.getElementById(id), [...html("div", {}, children).childNodes]);
