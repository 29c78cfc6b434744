// Charts of the last hour, from the samples that this node keeps.

import { ask } from "./api.js";
import { chart } from "./chart.js";
import { h } from "./html.js";
import { viewOf } from "./lists.js";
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

let history = null;
let reloadAt = 0;

/** Returns a part of a view with the first charts. @param {number} limit */
export const charts = (limit) => ({
    async load() {
        if (performance.now() < reloadAt) return;
        history = await ask("/metrics/history");
        if (history.times_ms.length > 1) reloadAt = performance.now() + history.interval_ms;
    },
    draw: (redraw) =>
        history && [
            h("h2", "This node in the last hour"),
            history.times_ms.length === 0
                ? h("p.empty", "The node has just started, and has no samples yet.")
                : h(
                      "div.charts",
                      { "data-key": "charts" },
                      definitions.slice(0, limit).map((one) => chart(one, history, redraw)),
                  ),
        ],
});

export default viewOf("Metrics", [charts(definitions.length)], { maxAge: 0 });
