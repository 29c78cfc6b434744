// This node's newest audit records.

import { ask, may, path, Refusal } from "./api.js";
import { textOf } from "./bytes.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { badge, dropdown, searchBox } from "./widgets.js";
import { moment } from "./words.js";

const maxRecords = 1000;
const outcomes = [
    ["", "All requests"],
    ["denied", "Denied requests"],
];

/**
 * What a request applied to, including the prefix or range of a deletion.
 * @param {Record<string, any>} record
 */
function resource(record) {
    const { items = [], parameters = {}, ranges = [], access = {} } = record;
    const lines = [
        textOf(record, "name") ?? items.join(", "),
        ...Object.entries(parameters).map(([name, value]) => `${name}=${value}`),
        ...ranges.map(describeRange),
        ...Object.entries(access).map(([name, value]) => `${name}=${JSON.stringify(value)}`),
    ];
    return lines.map((line) => line && h("div.long", line));
}

/** @param {Record<string, string>} range */
function describeRange(range) {
    const end = textOf(range, "end");
    return `keys from "${textOf(range, "start")}" to ${end === undefined ? "the end" : `before "${end}"`}`;
}

const records = new List({
    kind: "cluster",
    path: "/audit",
    id: ({ id }) => id,
    empty: "No records since this node started.",
    /** @param {{items: object[]}} [rest] older records, kept so that new ones do not shift the pages */
    async fetch(rest) {
        // A denied request would itself be recorded at every refresh.
        if (!(await may("admin", "cluster"))) {
            throw new Refusal({ detail: 'Permission denied: you need admin permission on "cluster".' }, 403);
        }
        const { user, outcome, text = "" } = this.parameters;
        const matches = (record) =>
            (!outcome || [401, 403, 429].includes(record.status)) &&
            JSON.stringify(Object.values(record)).toLowerCase().includes(text.toLowerCase());
        const all =
            rest?.items ??
            (await ask(path("/audit", { user, max: maxRecords }))).items.filter(matches).reverse();
        return {
            items: all.slice(0, this.limit),
            next: all.length > this.limit && { items: all.slice(this.limit) },
        };
    },
    filter: ({ user, outcome, text }, update) => [
        searchBox("Search records", text, (text) => update({ text })),
        searchBox("User", user, (user) => update({ user })),
        dropdown("Outcome", outcomes, outcome, (outcome) => update({ outcome })),
        h("small", `This node's newest ${maxRecords} records`),
    ],
    columns: [
        ["Time", ({ time }) => moment(time)],
        ["User", ({ user }) => user ?? "anonymous"],
        ["Client", ({ address }) => address],
        [
            "Request",
            ({ method, route, namespace }) =>
                h("code.long", `${method} `, namespace && `/ns/${namespace}`, route),
        ],
        ["Resource", resource],
        [
            "Result",
            ({ status, problem, more }) => [
                badge(`${status ?? "disconnected"} ${problem ?? ""}`, status >= 400 ? "bad" : "plain"),
                more > 0 && `and ${more} more`,
            ],
        ],
    ],
});

export default viewOf("Audit log", [records]);
