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
