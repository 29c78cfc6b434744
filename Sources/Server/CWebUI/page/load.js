// The heaviest clients, namespaces and key prefixes of this node.

import { ask, path } from "./api.js";
import { h } from "./html.js";
import { viewOf } from "./lists.js";
import { wideTable } from "./table.js";
import { count, span } from "./words.js";

const refreshInterval = 2_000;

/** @typedef {[heading: string, cell: (item: any) => string]} Column */

/** @type {Record<string, Column>} */
const columns = {
    source: ["User or address", (item) => item.user ?? item.address],
    namespace: ["Namespace", (item) => item.namespace],
    cpu: ["CPU", (item) => `${item.cpu_percent} %`],
    requests: ["Requests/s", (item) => count(item.requests_per_s)],
    rejected: ["Rejected/s", (item) => count(item.rejected_per_s)],
    waiting: ["Waiting", (item) => count(item.waiting)],
    wait: ["Longest wait", (item) => span(item.longest_wait_ms)],
    prefix: ["Prefix", (item) => item.prefix ?? (item.prefix_b64 ? `base64:${item.prefix_b64}` : "")],
};

/** @type {(by: string, title: string, shown: Column[]) => object} */
function ranking(by, title, shown) {
    const id = `load-${by}`;
    const headings = shown.map(([heading]) => heading);
    const cells = (item) => shown.map(([, cell]) => h("td", { title: cell(item) }, cell(item)));
    let items = [];
    return {
        async load() {
            items = (await ask(path("/top", { by }))).items;
        },
        draw() {
            const rows = items.map((item) => h("tr", cells(item)));
            const body = rows.length > 0 ? wideTable(id, headings, rows) : h("p.empty", "No recent load.");
            return h("section", { "aria-labelledby": id }, h("header", h("h2", { id }, title)), body);
        },
    };
}

export default viewOf(
    "Load",
    [
        ranking("source", "Clients of this node", Object.values(columns)),
        ranking("namespace", "Namespaces", Object.values(columns).slice(1)),
        ranking("prefix", "Key prefixes", [columns.prefix, columns.namespace, columns.cpu]),
    ],
    { maxAge: refreshInterval },
);
