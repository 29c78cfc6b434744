// Lists, creates and deletes namespaces.

import { ask, path, route, tell } from "./api.js";
import { actionButton, field } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { pageURL } from "./scope.js";
import { badge } from "./widgets.js";
import { moment } from "./words.js";

/** @param {string} text */
const optionalNumber = (text) => (text ? Number(text) : undefined);

const namespaces = new List({
    kind: "cluster",
    path: "/ns",
    empty: "Only the default namespace exists.",
    columns: [
        ["Namespace", ({ name }) => h("a", { href: pageURL(name, "keys") }, name)],
        ["State", ({ state }) => badge(state)],
        ["Shards", ({ shards }) => shards ?? 1],
        ["Replicas", ({ replicas }) => replicas],
        ["Nodes", ({ nodes, pinned }) => [nodes.join(", "), pinned && " (pinned)"]],
        ["Created", (namespace) => moment(namespace.created_at)],
    ],
    permission: "admin",
    create: () =>
        actionButton("Create namespace", {
            title: "New namespace",
            text: "The number of shards cannot be changed later.",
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
