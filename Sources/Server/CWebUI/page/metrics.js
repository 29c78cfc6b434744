// Charts of the last hour, for the whole cluster or one node.

import { ask, session } from "./api.js";
import { chart } from "./chart.js";
import { h } from "./html.js";
import { viewOf } from "./lists.js";
import { combine, lastMinutes } from "./samples.js";
import { dropdown } from "./widgets.js";
import { count, size, span } from "./words.js";

/** @param {number} value */
const number = (value) => count(Number(value.toFixed(value < 10 ? 2 : 0)));

/** @type {(title: string, name: string) => Parameters<typeof chart>[0]} */
const latency = (title, name) => [
    title,
    (seconds) => span(seconds * 1000),
    { p50: `${name}_p50_seconds`, p99: `${name}_p99_seconds` },
];

const definitions = [
    [
        "Requests per second",
        number,
        { reads: "reads_per_second", writes: "writes_per_second", errors: "errors_per_second" },
    ],
    latency("Write latency", "write"),
    latency("Read latency", "read"),
    latency("WAL fsync latency", "fsync"),
    ["CPU", (cores) => `${number(cores * 100)}%`, { "of one core": "cpu_cores" }],
    ["Memory", size, { resident: "memory_bytes" }],
    ["Traffic per second", size, { received: "received_bytes_per_second", sent: "sent_bytes_per_second" }],
    ["Storage", size, { WAL: "wal_bytes", "keys and values": "store_bytes" }],
    ["Keys", number, { keys: "keys" }],
];

const periods = [
    ["5", "Last 5 minutes"],
    ["15", "Last 15 minutes"],
    ["60", "Last hour"],
];

const choice = { node: "", minutes: "60" };
/** @type {?{name: string, history?: import("./samples.js").History, missing?: string}[]} */
let nodes = null;
/** The samples of the chosen nodes and period, or null if there are none. */
let history = null;
let problem = null;
let reloadAt = 0;

const chosenNodes = () => nodes.filter(({ name }) => !choice.node || name === choice.node);

function applyChoice() {
    if (chosenNodes().length === 0) choice.node = "";
    const histories = chosenNodes().flatMap((node) => (node.history?.times_ms.length ? node.history : []));
    history = histories.length > 0 ? lastMinutes(combine(histories), Number(choice.minutes)) : null;
}

async function reload() {
    reloadAt = Infinity;
    try {
        nodes = session.sees("cluster")
            ? (await ask("/metrics/cluster")).nodes
            : [{ name: "", history: await ask("/metrics/history") }];
        problem = null;
        applyChoice();
    } catch (error) {
        problem = error.message;
    }
    reloadAt = !problem && history?.times_ms.length > 1 ? performance.now() + history.interval_ms : 0;
}

/** @param {() => void} redraw */
function controls(redraw) {
    const choose = (name) => (value) => {
        choice[name] = value;
        applyChoice();
        redraw();
    };
    const isCluster = session.sees("cluster");
    const names = [["", "All nodes"], ...nodes.map(({ name }) => [name, name])];
    return h(
        "header",
        { "data-key": "chart controls" },
        h("h2", isCluster ? choice.node || "Whole cluster" : "This node"),
        isCluster && !choice.node && h("small", "Sums; for latencies and keys, the highest node"),
        isCluster && dropdown("Node", names, choice.node, choose("node")),
        dropdown("Period", periods, choice.minutes, choose("minutes")),
    );
}

/** Returns a part of a view with the first charts. @param {number} limit */
export const charts = (limit) => ({
    load(redraw) {
        // Not awaited: a silent peer delays the response, and must not delay the rest of the view.
        if (performance.now() >= reloadAt) reload().then(redraw);
    },
    draw: (redraw) => [
        problem && h("p.banner", { role: "alert" }, `The charts could not be updated: ${problem}`),
        nodes && [
            controls(redraw),
            chosenNodes().map(
                ({ name, missing }) =>
                    missing && h("p.banner", `The charts omit ${name}, which is not responding.`),
            ),
            history
                ? h(
                      "div.charts",
                      { "data-key": "charts" },
                      definitions.slice(0, limit).map((one) => chart(one, history, redraw)),
                  )
                : h("p.empty", "There are no samples yet."),
        ],
    ],
});

export default viewOf("Metrics", [charts(definitions.length)], { maxAge: 0 });
