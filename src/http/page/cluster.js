// The parts of the page that come from status.json (ctrl/status/status_json.h). Each function returns elements.

import { badge, cell, html, machineName, table } from "./dom.js";
import * as format from "./format.js";

const MOVES_SHOWN = 6;
const COLOURS = 8; // --group-0 and so on, in page.css
const UNKNOWN = "–";
// Notices that announce trouble.
const ALARMS = ["rollback_unfinished", "volume_full", "owner_silent", "disk_filling", "volume_nearly_full",
    "backup_never_succeeded", "disk_unreliable", "replica_repaired", "directory_near_maximum", "drain_blocked",
    "balancing_blocked"];

// A sentence that begins with an address keeps its spelling.
const sentence = text => text.replace(/^[a-z](?=[a-z]* )/, letter => letter.toUpperCase()) + ".";
const groupName = gid => (gid ? `Group ${gid}` : "Controller");
const sum = (items, key) => items.reduce((total, item) => total + item[key], 0);
const known = (value, print) => (value == null ? UNKNOWN : print(value));
const bar = (value, max, label) => html("progress", { value, max: max || 1, "aria-label": label });

const dataGroups = status => (status.replica_groups ?? []).filter(group => group.gid);
const hasProblem = (status, kind) => status.problems.some(problem => problem.kind === kind);
// Without a controller the node only has the placement that it saw last.
const isCurrent = status => !hasProblem(status, "no_controller") && !hasProblem(status, "controller_unreached");
const hasReports = status => status.nodes.some(node => node.state === "up");

// After a reinstallation two nodes have one address. A name is only shown if it is that of both.
function hostAt(status, addr) {
    const hosts = new Set(status.nodes.filter(node => node.addr === addr).map(node => node.host));
    return hosts.size === 1 && [...hosts][0];
}
const countMachines = nodes => new Set(nodes.map(node => node.addr)).size;
const nameAt = (status, addr) => machineName({ host: hostAt(status, addr), addr });

function colourOf(status, gid) {
    const index = dataGroups(status).findIndex(group => group.gid === gid);
    return index < 0 ? "unassigned" : `group-${index % COLOURS}`;
}

// ---- the state ----

// The problems follow directly, so the headline says what they mean for the files.
export function headline(status) {
    const files = hasProblem(status, "volume_full") ? "All files can be read, and written outside of full directories"
        : hasProblem(status, "owner_silent")
            ? "All files can be read, and written except in volumes with unreachable owners"
        : "All files can be read and written";
    if (status.state === "sound")
        return status.problems.length > 0 ? `${files}. The notices below need attention.`
                                          : `${files}, and nothing needs repair.`;
    if (status.state === "down")
        return isCurrent(status) ? "Some or all files cannot be used." : "This node reaches no controller.";
    return status.serves ? `${files}, but something needs repair.` : "All files can be read, but writes fail.";
}

const withCode = text => text.split(/`([^`]*)`/).map((part, i) => (i % 2 ? html("kbd", {}, part) : part));

const commandBox = lines =>
    lines.length > 0 && html("div", { class: "commands" }, lines.map(line => html("code", {}, line)));

function remedy(status, { machine, loses_data, text, command }) {
    return html("li", {},
        html("p", {}, loses_data && html("strong", {}, "May lose data. "),
            machine && ["On ", html("bdi", {}, hostAt(status, machine) || machine), ": "], withCode(text)),
        commandBox(command ? command.split("\n") : []));
}

function problem(status, { kind, state, machine, text, detail, remedies }) {
    const host = hostAt(status, machine);
    return html("article", { class: `card problem ${ALARMS.includes(kind) ? "degraded" : state}` },
        html("h3", {}, host && [html("bdi", {}, host), ": "], sentence(text)),
        detail && html("p", {}, withCode(detail)),
        remedies.length > 0 && html("ol", {}, remedies.map(r => remedy(status, r))),
        remedies.some(r => r.command.includes(".ctrl/")) &&
            html("small", {}, ".ctrl is in the top directory of any mount."));
}

export const problems = status => status.problems.map(p => problem(status, p));

const figure = (name, value, note) =>
    html("div", { class: "card" }, html("dt", {}, name), html("dd", {}, value, note && html("small", {}, ` ${note}`)));

function verifyFigure({ result, ended_s }) {
    const age = format.duration(Math.max(0, Date.now() / 1000 - ended_s) * 1e6);
    const note = { agree: "ago", differ: "ago, with faults" }[result] ?? `ago, ${result}`;
    return ended_s ? figure("Scrubbed", age, note) : figure("Scrubbed", "never");
}

const snapshotsFigure = ({ count, held_bytes }) =>
    figure("Snapshots", format.count(count), count > 0 && `hold ${format.bytes(held_bytes)}`);

function backupFigure({ age_s, overdue, failure, running }) {
    const first = age_s == null;
    const notes = [!first && "old", overdue && "overdue", failure && "last run failed", !first && running && "running"];
    const value = !first ? format.duration(age_s * 1e6) : running ? "running" : "none";
    return figure("Backup", value, notes.filter(Boolean).join(", "));
}

// The loss is only a forecast, so the figure says what healing would need, and does not read like a present fault.
function lossFigure({ can_heal, missing_bytes }) {
    if (can_heal)
        return figure("If the largest machine dies", "can heal");
    return missing_bytes == null ? figure("Healing would need", 1, "more machine, if one dies")
        : figure("Healing would need", format.bytes(missing_bytes), "more space, if the largest machine dies");
}

// The figure "Data" is the size of the files. The disks store them compressed and with snapshots, so this is a share.
const spaceFigure = ({ stored_bytes, capacity_bytes }) =>
    figure("Space used", `${Math.round(100 * stored_bytes / (capacity_bytes || 1))}%`,
        `of ${format.bytes(capacity_bytes)}`);

const growthFigures = ({ mode, waits, room, after_loss }) => mode !== "off" && [
    figure("Growth", waits ? "waits" : mode, waits),
    room && spaceFigure(room),
    room && figure("One directory can hold", format.bytes(room.directory_max_bytes)),
    after_loss && lossFigure(after_loss),
];

export function figures(status) {
    if (!hasReports(status))
        return [];
    const total = key => (dataGroups(status).some(group => group[key] == null) ? null : sum(dataGroups(status), key));
    const margins = status.replica_groups.filter(group => group.state !== "forming").map(group => group.can_lose);
    const nodes = status.nodes.filter(node => node.role !== "removed");
    const up = nodes.filter(node => node.state === "up");
    const spares = up.filter(node => node.role === "spare").length;
    return [
        figure("Machines up", countMachines(up), `of ${countMachines(nodes)}`),
        figure("Failures it survives", margins.includes(null) ? UNKNOWN : Math.min(...margins)),
        spares > 0 && figure("Spares", spares),
        figure("Shards served", format.count(status.shards.served), `of ${format.count(status.shards.total)}`),
        figure("Files", known(total("files"), format.count)),
        figure("Data", known(total("bytes"), format.bytes)),
        status.least_free && figure("Free", format.bytes(status.least_free.bytes), "on the fullest disk"),
        status.growth && growthFigures(status.growth),
        status.snapshots && snapshotsFigure(status.snapshots),
        status.backup && backupFigure(status.backup),
        status.verify && verifyFigure(status.verify),
    ];
}

// ---- work in progress ----

function progressText({ done_bytes, total_bytes, bytes_per_second, left_us }) {
    return [
        `${format.bytes(done_bytes)} of ${format.bytes(total_bytes)}`,
        bytes_per_second > 0 && `${format.bytes(bytes_per_second)}/s`,
        left_us != null && `${format.duration(left_us)} left`,
    ].filter(Boolean).join(" · ");
}

function task(title, { progress, why }) {
    const measured = progress?.total_bytes > 0;
    return html("li", {},
        html("span", {}, title),
        html("small", {}, measured ? progressText(progress) : why),
        measured && bar(progress.done_bytes, progress.total_bytes, "progress"));
}

function memberTasks(status, group) {
    const verb = member => ({ joining: "joins", leaving: "leaves" }[member.change] ?? "catches up with");
    const name = group.gid ? `group ${group.gid}` : "the controller";
    return group.members
        .filter(member => member.change || (member.progress && member.state === "follower"))
        .map(member => task([nameAt(status, member.addr), ` ${verb(member)} ${name}`], member));
}

function moveTasks(status) {
    const active = status.moves.filter(move => move.state !== "waiting" && move.from !== move.to);
    const moves = active.length > 0 ? active : status.moves.slice(0, 1); // One says what they all wait for.
    const title = move =>
        `Shard ${move.shard}: ${move.from && move.from !== move.to ? `group ${move.from} ` : ""}→ group ${move.to}`;
    return [
        status.shards.moving > 1 && task(html("b", {}, `${format.count(status.shards.moving)} shards to move`), status),
        ...moves.slice(0, MOVES_SHOWN).map(move => task(title(move), move)),
    ].filter(Boolean);
}

function stepTask({ text, why, waits, progress }) {
    const title = html("b", {}, sentence(`${text}, ${why}`));
    return task(waits ? [title, ` (waits, because ${waits.text})`] : title, { progress });
}

function leftText({ steps, bytes, us, at_least }) {
    const size = `${at_least ? "at least " : ""}${format.bytes(bytes)} in ${steps} ${steps === 1 ? "step" : "steps"}`;
    return us == null ? size : `${size} · about ${format.duration(us)}`;
}

const growthTasks = ({ step, second_step, left }) => [
    step && stepTask(step),
    second_step && stepTask(second_step),
    left && task(html("b", {}, "Left of all steps"), { why: leftText(left) }),
].filter(Boolean);

export function work(status) {
    if (!isCurrent(status))
        return [];
    const tasks = [...status.replica_groups.flatMap(g => memberTasks(status, g)), ...moveTasks(status)];
    tasks.unshift(...growthTasks(status.growth ?? {}));
    if (status.verify?.running)
        tasks.push(task("Scrubbing the replicas", status.verify));
    return tasks.length > 0 && [html("h2", {}, "Work in progress"), html("ul", { class: "card tasks" }, tasks)];
}

// ---- machines and groups ----

// The JSON says "silent" if the controller's leader has heard of the node before, and otherwise "unheard". A new
// leader needs a few seconds to hear of all nodes.
function stateWord(status, state) {
    if (state === "unheard" && hasProblem(status, "new_leader"))
        return "unknown";
    return state === "silent" || state === "unheard" ? "unreachable" : state;
}

function machineBadge(status, node) {
    const word = stateWord(status, node.state);
    if (word !== "up")
        return badge(node.role === "removed" || word === "unknown" ? "" : "down", word);
    const fault = status.problems.find(problem => problem.machine === node.addr && problem.state !== "sound");
    return fault ? badge("degraded", fault.kind.replace("machine_", "").replaceAll("_", " ")) : badge("sound", "up");
}

function groupsOf(status, node) {
    const groups = status.replica_groups.filter(group => group.members.some(member => member.addr === node.addr));
    return groups.map(group => group.gid || "ctl").join(", ");
}

function machine(status, node) {
    const up = node.state === "up";
    const disk = () => [node.fill_percent != null && `${node.fill_percent}% · `, `${format.bytes(node.disk_free)} free`,
                        bar(node.disk_total - node.disk_free, node.disk_total, "share of the disk in use")];
    return html("tr", {},
        html("th", { scope: "row" }, machineName(node)),
        html("td", {}, machineBadge(status, node)),
        cell("Role", node.role ?? UNKNOWN),
        cell("Groups", groupsOf(status, node) || "none"),
        cell("On disk", known(node.held_bytes, format.bytes)),
        cell("Disk", up && node.disk_total ? disk() : UNKNOWN),
        cell("Memory", up ? format.bytes(node.memory) : UNKNOWN),
        cell("Uptime", up ? format.duration(node.uptime_us) : UNKNOWN),
        cell("Version", node.version || UNKNOWN));
}

// Without a controller there are no reports, but the node has probed each machine.
const probedMachine = (status, node) => html("tr", {},
    html("th", { scope: "row" }, machineName(node)),
    html("td", {}, node.answers ? badge("sound", "answering") : badge("down", "unreachable")),
    cell("Groups", groupsOf(status, node) || UNKNOWN));

export function machines(status) {
    const nodes = [...status.nodes].sort((a, b) => a.addr.localeCompare(b.addr, "en", { numeric: true }));
    const probed = nodes.filter(node => node.answers != null);
    if (probed.length > 0)
        return [html("h2", {}, "Machines ", html("small", {}, "as this node reaches them")),
            table(["Machine", "State", "Groups"], probed.map(node => probedMachine(status, node)))];
    const heads = ["Machine", "State", "Role", "Groups", "On disk", "Disk", "Memory", "Uptime", "Version"];
    return hasReports(status) && [html("h2", {}, "Machines"), table(heads, nodes.map(node => machine(status, node)))];
}

function member(status, { addr, leader, state, behind, change }) {
    const healthy = leader || state === "follower";
    const words = [stateWord(status, state), change,
                   behind > 100 && `${format.count(behind)} entries behind`].filter(Boolean);
    const tone = healthy ? "sound" : change ? "degraded" : "down";
    return html("li", { class: leader ? `${tone} leader` : tone },
        nameAt(status, addr), html("small", {}, words.join(", ")));
}

function group(status, g) {
    const copies = g.members.filter(m => m.change !== "joining").length;
    const wantsMore = g.members.length > 1 || hasProblem(status, "fewer_copies");
    const isAtRisk = g.state === "up" && g.can_lose === 0 && wantsMore;
    const tone = isAtRisk ? "degraded" : { up: "sound", down: "down" }[g.state] ?? "";
    const facts = [
        g.gid ? format.plural(g.shards, "shard") : "Keeps the configuration",
        g.gid && (copies === 1 ? "1 copy" : `${copies} copies`),
        g.gid && g.files != null && `${format.plural(g.files, "file")} · ${format.bytes(g.bytes)}`,
    ];
    return html("article", { class: "card" },
        html("h3", {}, g.gid > 0 && html("i", { class: `swatch ${colourOf(status, g.gid)}` }), groupName(g.gid),
            badge(tone, g.state === "up" && g.can_lose != null ? `can lose ${g.can_lose}` : g.state)),
        html("p", {}, facts.filter(Boolean).join(" · ")),
        html("ul", { class: "members" }, g.members.map(m => member(status, m))));
}

export const groups = status => hasReports(status) &&
    [html("h2", {}, "Groups"), html("div", { class: "groups" }, status.replica_groups.map(g => group(status, g)))];

// Returns a function that names the group and the machines of a shard, or null if one group has all shards.
export function placeOfShard(status) {
    if (dataGroups(status).length < 2)
        return null;
    return shard => {
        const holder = dataGroups(status).find(g => g.gid === status.shards.holders[shard]);
        const names = holder?.members.filter(m => m.change !== "joining").map(m => hostAt(status, m.addr) || m.addr);
        return holder ? [html("bdi", {}, names.join(", ")), html("small", {}, ` group ${holder.gid}`)] : UNKNOWN;
    };
}

// ---- the map of the shards ----

export function shards(status) {
    if (!isCurrent(status))
        return [];
    const holders = status.shards.holders;
    const targets = new Map(status.moves.filter(move => move.state !== "waiting").map(move => [move.shard, move.to]));
    const looks = new Map(dataGroups(status).map(g =>
        [g.gid, g.state === "down" ? "unserved" : colourOf(status, g.gid)]));
    const square = (gid, shard) => html("i", {
        class: `${looks.get(gid) ?? "unassigned"}${targets.has(shard) ? " moving" : ""}`,
        title: `Shard ${shard}: ${gid ? `group ${gid}` : "no group"}` +
               (targets.has(shard) ? `, moving to group ${targets.get(shard)}` : ""),
    });
    const key = (look, text) => html("span", {}, html("i", { class: `swatch ${look}` }), text);
    const size = holders.length > 1024 ? "tiny" : holders.length > 256 ? "small" : "large";
    return [html("h2", {}, "Shards"), html("div", { class: "card" },
        html("div", { class: "legend" },
            dataGroups(status).map(g => key(looks.get(g.gid), groupName(g.gid) + (g.state === "down" ? ", down" : ""))),
            holders.includes(0) && key("unassigned", "No group"),
            targets.size > 0 && key("unassigned moving", "Moving")),
        html("div", { class: `map ${size}`, role: "img", "aria-label": "The group of each shard" },
            holders.map(square)))];
}
