// Lists, creates and deletes namespaces.

import { ask, look, path, route, tell } from "./api.js";
import { actionButton, field } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { seesNamespaces } from "./namespaces.js";
import { pageURL } from "./scope.js";
import { smallTable } from "./table.js";
import { badge } from "./widgets.js";
import { count, moment, size } from "./words.js";

/** @param {string} text */
const optionalNumber = (text) => (text ? Number(text) : undefined);

/** @type {Set<string>} */
const expanded = new Set();

/** @param {{name: string, groups?: any[], leader?: string}} namespace */
function leaders({ name, groups, leader }) {
    if (!groups) return leader ?? "–";
    const ontoggle = ({ target }) => (target.open ? expanded.add(name) : expanded.delete(name));
    return h(
        "details",
        { open: expanded.has(name), ontoggle },
        h("summary", "By shard"),
        smallTable(["Shard", "Availability", "Leader", "Size", "Requests/s"], groups, (shard) => [
            shard.name,
            badge(shard.availability),
            shard.leader ?? "–",
            size(shard.size_bytes),
            count(shard.requests_per_second),
        ]),
    );
}

const namespaces = new List({
    kind: "cluster",
    path: "/ns",
    isVisible: seesNamespaces,
    fetch(cursor) {
        return look("/ns", { health: true, limit: this.limit, cursor });
    },
    empty: "Only the default namespace exists.",
    columns: [
        ["Namespace", ({ name }) => h("a", { href: pageURL(name, "keys") }, name)],
        ["State", ({ state }) => badge(state)],
        ["Shards", ({ shards }) => shards ?? 1],
        ["Replicas", ({ replicas }) => replicas],
        ["Nodes", ({ nodes, pinned }) => [nodes.join(", "), pinned && " (pinned)"]],
        ["Availability", ({ availability }) => badge(availability)],
        ["Leader", leaders],
        ["Size", (namespace) => size(namespace.size_bytes)],
        ["Requests/s", (namespace) => count(namespace.requests_per_second)],
        ["Created", (namespace) => moment(namespace.created_at)],
    ],
    permission: "admin",
    create: () =>
        actionButton("Create namespace", {
            title: "New namespace",
            text: "Choose 64 shards if it may outgrow a node. Tasks and services need a single shard.",
            fields: [
                field("Name", "name", { required: true }),
                field("Replicas (1, 3 or 5)", "replicas", { type: "number", placeholder: "automatic" }),
                field("Shards", "shards", { type: "number", placeholder: "1" }),
            ],
            run: ({ name, replicas, shards }) =>
                tell("PUT", route("ns", name), {
                    replicas: optionalNumber(replicas),
                    shards: optionalNumber(shards),
                }),
        }),
    actions: ({ name }) =>
        actionButton("Delete", {
            title: `Delete namespace ${name}?`,
            text: "All its data is deleted permanently.",
            isDestructive: true,
            confirmName: name,
            run: () => ask(path(route("ns", name), { confirm: name }), { method: "DELETE" }),
        }),
});

export default viewOf("Namespaces", [namespaces]);
