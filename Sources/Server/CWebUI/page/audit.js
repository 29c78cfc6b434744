// The newest audit records of all nodes.

import { ask, may, path, Refusal } from "./api.js";
import { textOf } from "./bytes.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { selectedNamespace } from "./scope.js";
import { smallTable } from "./table.js";
import { badge, dropdown, searchBox } from "./widgets.js";
import { moment } from "./words.js";

const maxRecords = 1000;
const maxChanges = 10;
const causes = { start: "started then", overflow: "has discarded older ones" };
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

/**
 * Says what a list lacks: the nodes that did not respond, and the time before which records are gone.
 * @param {{name: string, since?: string, cause?: string, missing?: string}[]} nodes
 */
function coverage(nodes = []) {
    const latest = nodes
        .filter(({ since }) => since)
        .sort((a, b) => a.since.localeCompare(b.since))
        .at(-1);
    const cause = causes[latest?.cause] ?? "has more than fit in one list";
    return [
        nodes.map(
            ({ name, missing }) =>
                missing && h("p.problem", { role: "status" }, `Incomplete: ${name} ${missing}.`),
        ),
        latest &&
            h("small", `Records before ${moment(latest.since)} may be missing: ${latest.name} ${cause}.`),
    ];
}

/** Loads the newest requests that changed the key with this escaped path; null without the permission. */
export async function loadChanges(key) {
    if (!(await may("admin", "cluster"))) return null;
    return ask(path(`/audit?key=${key}`, { ns: selectedNamespace ?? "default", max: maxChanges }));
}

/**
 * Says so if the records do not account for the key's current state, as `parley audit --key` does.
 * @param {Record<string, any>[]} records
 * @param {number | undefined} revision The key's, if it exists.
 */
function gap(records, revision) {
    const last = records.at(-1);
    const isNamespace = last?.route?.startsWith("/ns/");
    if (revision === undefined) {
        if (!last || last.method === "DELETE" || isNamespace) return null;
        return h("p.hint", "Unless the newest request deleted the key, it has expired, or a record is gone.");
    }
    const isRecorded = last?.route?.startsWith("/ns/{namespace}/")
        ? records.some((record) => record.revision === revision)
        : last?.revision >= revision;
    const text = `Incomplete: no record has the last change, at revision ${revision}.`;
    return isRecorded ? null : h("p.problem", { role: "status" }, text);
}

/** Shows the result of `loadChanges`, or its refusal. */
export const drawChanges = (changes, revision) =>
    h(
        "section",
        { "aria-labelledby": "authors", id: "changed-by" },
        h("h3", { id: "authors" }, "Changed by"),
        changes instanceof Refusal
            ? h("p.problem", changes.message)
            : [
                  gap(changes.items, revision),
                  smallTable(
                      ["User", "Time", "Revision", "Request", "Node"],
                      [...changes.items].reverse(),
                      (record) => [
                          `${record.keys_unknown ? "possibly " : ""}${record.user ?? "anonymous"}`,
                          moment(record.time),
                          record.revision ??
                              (record.status && record.status < 300 ? "–" : "outcome unknown"),
                          h("code.long", `${record.method} ${record.route ?? textOf(record, "name")}`),
                          record.node,
                      ],
                      "The audit log has no change of this key.",
                  ),
                  coverage(changes.nodes),
              ],
    );

const records = new List({
    kind: "cluster",
    path: "/audit",
    id: ({ id }) => id,
    empty: "No records.",
    /** @param {{items: object[], nodes: object[]}} [rest] older records, kept so that new ones do not shift the pages */
    async fetch(rest) {
        // A denied request would itself be recorded at every refresh.
        if (!(await may("admin", "cluster"))) {
            throw new Refusal({ detail: 'Permission denied: you need admin permission on "cluster".' }, 403);
        }
        const { user, outcome, text = "" } = this.parameters;
        const matches = (record) =>
            (!outcome || [401, 403, 429].includes(record.status)) &&
            JSON.stringify(Object.values(record)).toLowerCase().includes(text.toLowerCase());
        const { items, nodes } = rest ?? (await ask(path("/audit", { user, max: maxRecords })));
        const all = rest ? items : items.filter(matches).reverse();
        return {
            items: all.slice(0, this.limit),
            nodes,
            next: all.length > this.limit && { items: all.slice(this.limit), nodes },
        };
    },
    filter: ({ user, outcome, text }, update) => [
        searchBox("Search records", text, (text) => update({ text })),
        searchBox("User", user, (user) => update({ user })),
        dropdown("Outcome", outcomes, outcome, (outcome) => update({ outcome })),
        h("small", `The newest ${maxRecords} records.`),
        coverage(records.answer.nodes),
    ],
    columns: [
        ["Time", ({ time }) => moment(time)],
        ["Node", ({ node }) => node],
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
