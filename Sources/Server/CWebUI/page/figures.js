// Rates, latencies and sizes of this node as plots. They begin when the view is opened, and rest with it.

import { h, show } from "./html.js";
import { quantile, rate, readMetrics, sum } from "./metrics.js";
import { plot } from "./plot.js";
import { count, size, span } from "./words.js";

export const title = "Metrics";

const lookEvery = 5000;
const longest = 15 * 60_000;
const http = "parley_http_requests_total";
const latency = "parley_http_request_duration_seconds";
const oneKey = 'route="/kv/{key...}"';
const each = (unit) => (value) => `${unit(value < 10 ? +value.toFixed(1) : Math.round(value))}/s`;

/// Each plot with what its lines tell of two looks that follow each other.
const plots = [
    [
        "Requests",
        each(count),
        {
            read: (before, now) => rate(before, now, http, 'method="get"'),
            write: (before, now) => rate(before, now, http) - rate(before, now, http, 'method="get"'),
            errors: (before, now) =>
                rate(before, now, http, 'status="4') + rate(before, now, http, 'status="5'),
        },
    ],
    [
        "Key read latency",
        span,
        {
            p50: (before, now) => quantile(before, now, 0.5, latency, oneKey, 'method="get"'),
            p99: (before, now) => quantile(before, now, 0.99, latency, oneKey, 'method="get"'),
        },
    ],
    [
        "Key write latency",
        span,
        {
            p50: (before, now) => quantile(before, now, 0.5, latency, oneKey, 'method="put"'),
            p99: (before, now) => quantile(before, now, 0.99, latency, oneKey, 'method="put"'),
        },
    ],
    [
        "WAL fsync latency",
        span,
        {
            p50: (before, now) => quantile(before, now, 0.5, "parley_wal_fsync_seconds"),
            p99: (before, now) => quantile(before, now, 0.99, "parley_wal_fsync_seconds"),
        },
    ],
    [
        "CPU",
        (value) => `${value.toFixed(1)} %`,
        { "of one core": (before, now) => 100 * rate(before, now, "process_cpu_seconds_total") },
    ],
    [
        "Client traffic",
        each(size),
        {
            received: (before, now) => rate(before, now, "parley_http_received_bytes_total"),
            sent: (before, now) => rate(before, now, "parley_http_sent_bytes_total"),
        },
    ],
    [
        "Sizes",
        size,
        {
            memory: (_, now) => sum(now, "process_resident_memory_bytes"),
            log: (_, now) => sum(now, "parley_wal_bytes"),
            "keys and values": (_, now) => sum(now, "parley_store_bytes"),
        },
    ],
    ["Keys", count, { keys: (_, now) => sum(now, "parley_store_keys") }],
];

let place = null;
let before = null;
let looks = 0;
/// By title and name, the points of each line.
const lines = new Map();

export async function open(main) {
    place = main;
    await refresh();
}

export function close() {
    place = null;
}

export async function refresh() {
    // The first looks follow each other quickly, so that there soon is a line.
    if (looks < 3 || Date.now() - before.time >= lookEvery - 100) await take();
    draw();
}

async function take() {
    const now = await readMetrics();
    // After a pause the rates since would be those of nobody's time.
    const isFirst = !before || now.time - before.time > 3 * lookEvery;
    for (const [title, , series] of plots) {
        for (const [name, measure] of Object.entries(series)) {
            const key = `${title} ${name}`;
            const points = (lines.get(key) ?? []).filter(([time]) => time > now.time - longest);
            points.push([now.time, isFirst ? null : measure(before, now)]);
            lines.set(key, points);
        }
    }
    before = now;
    looks += 1;
}

function draw() {
    if (!place) return;
    const width = 360;
    const end = before.time;
    const oldest = Math.min(...[...lines.values()].map((points) => points[0][0]));
    const start = Math.min(oldest, end - 60_000);
    show(
        place,
        h("h1", "Metrics of this node"),
        h(
            "div.figures",
            plots.map(([title, unit, series]) =>
                plot(
                    title,
                    Object.keys(series).map((name) => ({ name, points: lines.get(`${title} ${name}`) })),
                    { start, end, width, unit },
                ),
            ),
        ),
    );
}
