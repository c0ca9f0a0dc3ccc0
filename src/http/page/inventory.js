// The mounts and the latest events of status.json. Both are null without a controller.

import { address, badge, cell, html, machineName, table } from "./dom.js";
import * as format from "./format.js";

const NONE = "–";
const EVENTS_SHOWN = 12;
const FRESH_US = 3e6; // A mount polls the controller more often.
const TONES = { machine_lost: "down", machine_back: "sound", machine_added: "sound", volume_taken_over: "degraded" };

const files = ({ scope, directory, volume_lost, credential }) => [
    { all: "all", prefix: "in ", volume: "volume ", standby: "standby for " }[scope] ?? NONE,
    directory && address(directory),
    volume_lost && [" ", badge("degraded", "former owner")],
    credential && html("small", {}, " by a credential"),
];

const mount = m => html("tr", {},
    html("th", { scope: "row" }, machineName(m)),
    html("td", {}, badge(m.state === "up" ? "sound" : "degraded", m.state === "silent" ? "unreachable" : m.state)),
    cell("Files", files(m)),
    cell("Last seen", m.age_us > FRESH_US ? `${format.duration(m.age_us)} ago` : "now"),
    cell("Version", m.version ? address(m.version) : NONE),
    cell("Options", m.options ? address(m.options) : NONE));

export const mounts = ({ mounts: all, mounts_omitted }) => all?.length > 0 && [
    html("h2", {}, "Mounts ", mounts_omitted > 0 && html("small", {}, `without ${format.count(mounts_omitted)} more`)),
    table(["Machine", "State", "Files", "Last seen", "Version", "Options"], all.map(mount)),
];

const event = ({ kind, text, time_s }) => html("li", { class: TONES[kind] ?? "" },
    html("bdi", {}, text), html("small", {}, new Date(time_s * 1000).toLocaleString()));

export const events = ({ events: all }) => all?.length > 0 &&
    [html("h2", {}, "Latest events"), html("ul", { class: "card events" }, all.slice(0, EVENTS_SHOWN).map(event))];
