// Services, their instances and the results of their health checks.

import { ask, look, path, route } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { wideTable } from "./table.js";
import { badge, searchBox, tile } from "./widgets.js";
import { count } from "./words.js";

const maxShown = 100;
const labels = { critical: "Critical", warning: "Warning", passing: "Passing" };
const tones = { critical: "bad", warning: "warn", passing: "good" };
const statuses = Object.keys(labels);

/** @param {{service: string, id: string, node: string, maintenance?: string}} instance */
function actions({ service, id, node, maintenance }) {
    const change = (method, rest = "") =>
        ask(path(route(`services/${service}`, id) + rest, { node }), { method });
    return [
        maintenance === undefined
            ? actionButton("Start maintenance", {
                  title: `Start the maintenance of ${id}?`,
                  text: "It counts as critical until the maintenance ends.",
                  run: () => change("PUT", "/maintenance"),
              })
            : actionButton("End maintenance", {
                  title: `End the maintenance of ${id}?`,
                  text: "Its checks decide its status again.",
                  run: () => change("DELETE", "/maintenance"),
              }),
        actionButton("Deregister", {
            title: `Deregister ${id}?`,
            text: "If its process is still running, it may register again.",
            isDestructive: true,
            run: () => change("DELETE"),
        }),
    ];
}

/** @type {(instance: object, mayChange: boolean) => Element} */
function row(instance, mayChange) {
    const { id, node, address, port, status, maintenance, tags, meta, checks } = instance;
    const cells = [
        node ? `${id} on ${node}` : id,
        `${address.includes(":") ? `[${address}]` : address}:${port}`,
        maintenance === undefined ? badge(status, tones[status]) : [badge("maintenance"), " ", maintenance],
        [...tags, ...Object.entries(meta).map((entry) => entry.join("="))].join(", "),
        checks.map((check) => h("div", `${check.type}: ${check.status} `, h("small", check.output))),
    ];
    return h(
        "tr",
        { "data-key": node ? `${id}\n${node}` : id },
        cells.map((cell) => h("td", cell)),
        h("td.actions", mayChange && actions(instance)),
    );
}

const services = new List({
    kind: "services",
    hint: `curl -X PUT $P/services/web/a --json '{"address":"10.0.0.7","port":80}'`,
    async fetch(cursor) {
        const { items: all, next } = await look("/services", { limit: 500, cursor });
        const { status, text = "" } = this.parameters;
        const matches = (word) => word.toLowerCase().includes(text.toLowerCase());
        const items = all
            .filter((each) => [each.name, ...each.tags].some(matches) && (!status || each[status] > 0))
            .sort((a, b) => Math.sign(b.critical) - Math.sign(a.critical));
        return { all, items, next };
    },
    tiles: ({ all }, { status }, update) =>
        statuses.map((name) =>
            tile(labels[name], count(all.reduce((sum, each) => sum + each[name], 0)), {
                tone: all.some((each) => each[name] > 0) && tones[name],
                onclick: () => update({ status: status === name ? "" : name }),
                isPressed: status === name,
            }),
        ),
    filter: ({ text }, update) => [
        searchBox("Search names and tags", text, (text) => update({ text })),
        services.pageNote(),
    ],
    columns: [
        ["Service", (each) => [each.name, " ", each.critical === each.instances && badge("down", "bad")]],
        ...statuses.map((name) => [labels[name], (each) => count(each[name])]),
        ["Tags", ({ tags }) => tags.join(", ").slice(0, 200)],
    ],
    async more({ name, mayChange }) {
        const { instances } = await look(route("services", name));
        instances.sort((a, b) => statuses.indexOf(a.status) - statuses.indexOf(b.status));
        return () => [
            wideTable(
                "title",
                ["Instance", "Address", "Status", "Tags and metadata", "Checks", ""],
                instances.slice(0, maxShown).map((instance) => row(instance, mayChange)),
            ),
            instances.length > maxShown && h("small", `${maxShown} of ${count(instances.length)} instances.`),
        ];
    },
    permission: "write",
    resource: ({ name }) => name.toLowerCase(),
});

export default viewOf("Services", [services], { isNamespaced: true });
