// The page of one service: its instances and the results of their health checks.

import { ask, look, may, path, route } from "./api.js";
import { detailView, panel } from "./detail.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { labels, maxTags, statuses, tagList, tones } from "./services.js";
import { badge, searchBox, tile } from "./widgets.js";
import { count } from "./words.js";

const maxShown = 100;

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

/** @param {{address: string, port: number}} instance */
const endpoint = ({ address, port }) => `${address.includes(":") ? `[${address}]` : address}:${port}`;

/** @param {{tags: string[], meta: object}} instance */
const tagsAndMetadata = ({ tags, meta }) => [...tags, ...Object.entries(meta).map((pair) => pair.join("="))];

/** @type {(instance: Record<string, any>, text: string) => boolean} */
function matches(instance, text) {
    const { id, node, checks } = instance;
    const outputs = checks.map(({ output }) => output);
    const fields = [id, node, endpoint(instance), ...tagsAndMetadata(instance), ...outputs];
    return fields.some((field) => field?.toLowerCase().includes(text.trim().toLowerCase()));
}

/** @type {(instance: object, mayChange: boolean, expanded: Set<string>, redraw: () => void) => Element} */
function card(instance, mayChange, expanded, redraw) {
    const { id, node, status, maintenance, checks } = instance;
    const key = node ? `${id}\n${node}` : id;
    const tags = tagsAndMetadata(instance);
    const hidden = tags.length - maxTags;
    const isExpanded = expanded.has(key);
    function onclick() {
        if (!expanded.delete(key)) expanded.add(key);
        redraw();
    }
    return h(
        "article.instance",
        { "data-key": key },
        h(
            "div",
            h("h3", id, node && h("small", ` on ${node}`)),
            h(
                "div.bar",
                h("code.endpoint", endpoint(instance)),
                maintenance === undefined
                    ? badge(status, tones[status])
                    : [badge("maintenance"), maintenance],
            ),
            checks.map((check) => h("div", `${check.type}: ${check.status} `, h("small", check.output))),
            tagList(isExpanded ? tags : tags.slice(0, maxTags)),
            hidden > 0 && h("button.link", { onclick }, isExpanded ? "Show fewer" : `Show ${hidden} more`),
        ),
        mayChange && h("div.actions", actions(instance)),
    );
}

/** @param {string} name */
export default function serviceView(name) {
    const filter = { text: "", status: "" };
    const expanded = new Set();
    async function load() {
        const { instances } = await look(route("services", name));
        instances.sort((a, b) => statuses.indexOf(a.status) - statuses.indexOf(b.status));
        return { instances, mayChange: await may("write", `services:${name.toLowerCase()}`) };
    }
    function draw({ instances, mayChange }, redraw) {
        function update(changes) {
            Object.assign(filter, changes);
            redraw();
        }
        const tiles = statuses.map((status) => {
            const total = instances.filter((each) => each.status === status).length;
            const isPressed = status === filter.status;
            const onclick = () => update({ status: isPressed ? "" : status });
            const tone = total > 0 && tones[status];
            return tile(labels[status], count(total), { tone, onclick, isPressed });
        });
        const cards = instances
            .filter((each) => (!filter.status || each.status === filter.status) && matches(each, filter.text))
            .slice(0, maxShown)
            .map((each) => card(each, mayChange, expanded, redraw));
        const controls = [
            h("small", { role: "status" }, `${cards.length} of ${count(instances.length)} shown`),
            searchBox("Search instances", filter.text, (text) => update({ text })),
        ];
        return [h("div.tiles", tiles), panel("instances", "Instances", controls, cards)];
    }
    return detailView(`Service ${name}`, "services", load, draw);
}
