// Fetches status.json, history.json and volumes.json from the node every two seconds, and shows them.

import * as cluster from "./cluster.js";
import { html, show, svg } from "./dom.js";
import { events, mounts } from "./inventory.js";
import { showPlots } from "./plot.js";
import { volumes } from "./volumes.js";

const PAUSE_MS = 2000;
const TIMEOUT_MS = 5000;

let lastReply = null; // { status, history, time }

async function get(path) {
    const response = await fetch(path, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (!response.ok)
        throw Object.assign(new Error(response.statusText), { status: response.status });
    return response.json();
}

function showIcon() {
    const fill = getComputedStyle(document.body).getPropertyValue("--state");
    const icon = svg("svg", { viewBox: "0 0 16 16" }, svg("circle", { cx: 8, cy: 8, r: 7, fill }));
    const href = "data:image/svg+xml," + encodeURIComponent(new XMLSerializer().serializeToString(icon));
    if (document.getElementById("icon").href !== href)
        document.getElementById("icon").href = href;
}

function showState(state, sentence) {
    document.body.dataset.state = state;
    document.title = `${state} · rgkvfs`;
    show("state", html("h1", {}, state), html("p", {}, sentence));
    showIcon();
}

function showCluster({ status, history }) {
    document.getElementById("details").hidden = false;
    showState(status.state, cluster.headline(status));
    show("identity", status.cluster?.id && `cluster ${status.cluster.id}`);
    for (const part of ["problems", "figures", "work", "machines", "groups", "shards"])
        show(part, cluster[part](status));
    show("mounts", mounts(status));
    show("events", events(status));
    showPlots(history);
}

function showFailure(error) {
    const since = lastReply ? ` The details below are from ${lastReply.time.toLocaleTimeString()}.` : "";
    const cause = error.status === 503
        ? `The node at ${location.host} does not know the cluster's state yet.`
        : `This page has lost its node at ${location.host}, and keeps trying. Another node may still answer.`;
    showState("unknown", cause + since);
}

// The node lists the directories only on demand, so the first request fails.
async function refreshVolumes() {
    const list = await get("volumes.json").catch(() => null);
    show("volumes", volumes(list, lastReply?.status.warnings, lastReply && cluster.placeOfShard(lastReply.status)));
}

async function refresh() {
    refreshVolumes();
    try {
        const [status, history] = await Promise.all([get("status.json"), get("history.json")]);
        lastReply = { status, history, time: new Date() };
    } catch (error) {
        showFailure(error);
        return;
    } finally {
        setTimeout(refresh, PAUSE_MS);
    }
    showCluster(lastReply);
}

addEventListener("resize", () => lastReply && showPlots(lastReply.history));
refresh();
