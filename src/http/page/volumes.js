// The part of the page that comes from volumes.json: the top-level directories, and the owners of volumes.

import { cell, html, table } from "./dom.js";
import * as format from "./format.js";

const NONE = "–";
const SILENT_S = 2; // A sound owner renews its lease several times in this time.

function owner(volume) {
    if (volume.owner == null)
        return html("small", {}, "shared");
    const silent = volume.silent_s >= SILENT_S;
    return [html("bdi", { class: "address" }, volume.owner),
            silent && [" ", html("span", { class: "badge degraded" }, "silent")]];
}

function row(volume) {
    return html("tr", {},
        html("th", { scope: "row" }, html("bdi", { class: "address" }, volume.name)),
        cell("Owner", owner(volume)),
        cell("Since", volume.since ? new Date(volume.since).toLocaleString() : NONE),
        cell("Files", format.count(volume.files), volume.counting && html("small", {}, " counting")),
        cell("Data", format.bytes(volume.bytes)),
        cell("Limit", volume.limit == null ? NONE : format.bytes(volume.limit)));
}

// Volumes come first. `list` is null if the node has none.
export function volumes(list) {
    if (!list?.volumes.length)
        return [];
    const sorted = [...list.volumes].sort((a, b) => (a.owner == null) - (b.owner == null));
    const heads = ["Directory", "Owner", "Since", "Files", "Data", "Limit"];
    const notes = [!list.complete && "those of groups that answer",
                   list.omitted > 0 && `rgkvfs volumes lists ${format.count(list.omitted)} more`];
    return [html("h2", {}, "Volumes and directories ", html("small", {}, notes.filter(Boolean).join("; "))),
        table(heads, sorted.map(row))];
}
