// The part of the page that comes from volumes.json: the top-level directories, and the owners of volumes.

import { badge, cell, html, table } from "./dom.js";
import * as format from "./format.js";

const NONE = "–";
const SILENT_S = 2; // A sound owner renews its lease several times in this time.
const REMOVED_SHOWN = 20;
// The catalog's own directories (fuse/catalog/records.h).
const isRecords = ({ name }) => name === ".volumes";
const isRemoved = ({ name }) => name.startsWith(".removed-");
const isStaging = ({ name }) => name.startsWith(".staging-");

// A subject has U+FFFD for each byte that is no UTF-8.
const names = (subject, name) => subject === name.replace(/\p{Surrogate}/gu, "\ufffd");

function owner(volume) {
    if (volume.owner == null)
        return html("small", {}, "none");
    const silent = volume.silent_s >= SILENT_S;
    return [html("bdi", { class: "address" }, volume.owner),
            silent && [" ", html("span", { class: "badge degraded" }, "unreachable")]];
}

// The controller judges the limits, so the marks agree with the notices at the top.
function mark(volume, warnings) {
    const kind = warnings.find(w => w.kind.startsWith("volume_") && names(w.subject, volume.name))?.kind;
    return kind && [" ", kind === "volume_full" ? badge("down", "full") : badge("degraded", "nearly full")];
}

function options(volume) {
    const words = [isStaging(volume) && "unfinished copy", volume.private && "private",
                   volume.snapshots === false && "snapshots=off"].filter(Boolean);
    const rollback = volume.rollback && html("div", {}, badge("degraded", "unfinished rollback"), " to ",
                                             html("bdi", { class: "address" }, volume.rollback.snapshot));
    return words.length > 0 || rollback ? [words.join(", "), rollback] : NONE;
}

// Snapshots hold the data of a whole shard.
function held(volume, all) {
    if (volume.held_bytes == null)
        return NONE;
    const shares = volume.held_bytes > 0 && all.some(other => other !== volume && other.shard === volume.shard);
    return [format.bytes(volume.held_bytes), shares && html("small", {}, " with neighbours")];
}

function limit({ limit, used }, sign) {
    if (limit == null)
        return NONE;
    return [`${Math.floor(used * 100 / limit)}% of ${format.bytes(limit)}`, sign,
            html("progress", { max: limit, value: used, "aria-hidden": "true" })];
}

function row(volume, all, warnings, placeOf) {
    return html("tr", {},
        html("th", { scope: "row" }, html("bdi", { class: "address" }, volume.name)),
        cell("Owner", owner(volume)),
        cell("Since", volume.since ? new Date(volume.since).toLocaleString() : NONE),
        cell("Files", format.count(volume.files), volume.counting && html("small", {}, " counting")),
        cell("Data", format.bytes(volume.bytes)),
        cell("Snapshots", held(volume, all)),
        cell("Limit", limit(volume, mark(volume, warnings))),
        cell("Options", options(volume)),
        placeOf && cell("Machines", placeOf(volume.shard)));
}

function removedNote(removed) {
    const bytes = removed.reduce((total, volume) => total + volume.bytes, 0);
    return removed.length > 0 && `and ${format.plural(removed.length, "removed volume")} with ${format.bytes(bytes)}`;
}

function removedNames(removed) {
    const items = removed.slice(0, REMOVED_SHOWN).map(({ name, bytes }, i) => [
        i > 0 && ", ", html("bdi", { class: "address" }, name.replace(/^\.removed-|-\d{8}T[\d.]+$/g, "")),
        ` (${format.bytes(bytes)})`]);
    return removed.length > 0 && html("p", { class: "removed" }, html("small", {}, "Removed: ", items,
        removed.length > REMOVED_SHOWN && " and more", ". ", html("code", {}, "rgkvfs volume restore NAME"),
        " brings one back."));
}

// Volumes with an owner come first. `list` is null if the node has none. `placeOf` is from placeOfShard().
export function volumes(list, warnings = [], placeOf = null) {
    const all = list?.volumes.filter(volume => !isRecords(volume)) ?? [];
    const shown = all.filter(volume => !isRemoved(volume)).sort((a, b) => (a.owner == null) - (b.owner == null));
    if (all.length === 0)
        return [];
    const heads = ["Directory", "Owner", "Since", "Files", "Data", "Snapshots", "Limit", "Options"];
    if (placeOf)
        heads.push("Machines");
    const removed = all.filter(isRemoved);
    const notes = [removedNote(removed), !list.complete && "those of groups that answer",
                   list.omitted > 0 && `rgkvfs volume list shows ${format.count(list.omitted)} more`];
    return [html("h2", {}, "Volumes and directories ", html("small", {}, notes.filter(Boolean).join("; "))),
        shown.length > 0 && table(heads, shown.map(volume => row(volume, all, warnings, placeOf))),
        removedNames(removed)];
}
