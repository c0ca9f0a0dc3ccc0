// The plots of history.json (http/history.h), as SVG at the width of their cards.

import { html, show, svg } from "./dom.js";
import * as format from "./format.js";

const KINDS = ["read", "write"];
const HEIGHT = 150;
const MARGIN = { left: 56, right: 4, top: 8, bottom: 20 };
const SPANS_MINUTES = [1, 2, 5, 10];

// A scale has ticks, and maps a value to the range from 0 to 1.
function linearScale(values) {
    const max = Math.max(2, ...values);
    const power = 10 ** Math.floor(Math.log10(max));
    const top = power * [1, 2, 3, 4, 6, 8, 10].find(step => step * power >= max);
    return { ticks: [0, top / 2, top], share: value => value / top };
}

// Powers of two give round ticks in KiB, MiB and GiB.
function binaryScale(values) {
    const top = 2 ** Math.ceil(Math.log2(Math.max(2048, ...values)));
    return { ticks: [0, top / 2, top], share: value => value / top };
}

function logScale(values) {
    const low = Math.floor(Math.log10(Math.min(100, ...values)));
    const high = Math.ceil(Math.log10(Math.max(10000, ...values)));
    const ticks = Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i));
    return { ticks, share: value => (Math.log10(value) - low) / (high - low) };
}

// Splits the indexes into runs of known values, so that a gap stays a gap.
function runs(indexes, values) {
    const all = [[]];
    for (const i of indexes) {
        if (values[i] == null)
            all.push([]);
        else
            all.at(-1).push(i);
    }
    return all.filter(run => run.length > 0);
}

// Each of `series` has a kind, a line, and the other edge of its shade.
function plot(id, title, ages, series, makeScale, print) {
    const width = document.getElementById(id).clientWidth - 32;
    const minutes = SPANS_MINUTES.find(span => span * 60000 >= ages[0]) ?? SPANS_MINUTES.at(-1);
    const indexes = [...ages.keys()].filter(i => ages[i] <= minutes * 60000);
    const scale = makeScale(series.flatMap(s => indexes.flatMap(i => [s.line[i], s.shade[i]])).filter(Boolean));
    const x = age => (width - MARGIN.right - (age / 60000 / minutes) * (width - MARGIN.left - MARGIN.right)).toFixed(1);
    const y = value => MARGIN.top + (1 - scale.share(value)) * (HEIGHT - MARGIN.top - MARGIN.bottom);
    const points = (run, values) => run.map(i => `${x(ages[i])},${y(values[i]).toFixed(1)}`);
    const grid = tick => [
        svg("line", { x1: MARGIN.left, x2: width - MARGIN.right, y1: y(tick), y2: y(tick) }),
        svg("text", { x: MARGIN.left - 6, y: y(tick) + 4, "text-anchor": "end" }, print(tick)),
    ];
    const curves = s => svg("g", { class: s.kind }, runs(indexes, s.line).map(run => [
        svg("polygon", { points: [...points(run, s.line), ...points(run, s.shade).reverse()].join(" ") }),
        svg("polyline", { points: points(run, s.line).join(" ") }),
        run.length === 1 && svg("circle", { cx: x(ages[run[0]]), cy: y(s.line[run[0]]), r: 2 }),
    ]));
    const key = s => html("span", {}, html("i", { class: `swatch ${s.kind}` }), `${s.kind}s `,
        html("b", {}, s.line.at(-1) == null ? "–" : print(s.line.at(-1))));
    show(id,
        html("div", { class: "legend" }, series.map(key)),
        svg("svg", { width, height: HEIGHT, role: "img", "aria-label": title },
            scale.ticks.map(grid),
            svg("text", { x: MARGIN.left, y: HEIGHT - 3 }, `${minutes} min ago`),
            svg("text", { x: width - MARGIN.right, y: HEIGHT - 3, "text-anchor": "end" }, "now"),
            series.map(curves)));
}

export function showPlots(history) {
    const ages = history.age_ms;
    const rates = name => KINDS.map(kind => ({ kind, line: history[kind][name], shade: ages.map(() => 0) }));
    const times = KINDS.map(kind => ({ kind, line: history[kind].p50_us, shade: history[kind].p99_us }));
    plot("bytes", "Bytes per second", ages, rates("bytes_per_second"), binaryScale, format.bytes);
    plot("rates", "Requests per second", ages, rates("per_second"), linearScale, format.rate);
    plot("latency", "Latency", ages, times, logScale, format.latency);
}
