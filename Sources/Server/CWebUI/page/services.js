// The list of services, with their instances counted by status.

import { look } from "./api.js";
import { detailLink } from "./detail.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { badge, searchBox, tile } from "./widgets.js";
import { count } from "./words.js";

export const labels = { critical: "Critical", warning: "Warning", passing: "Passing" };
export const tones = { critical: "bad", warning: "warn", passing: "good" };
export const statuses = Object.keys(labels);
export const maxTags = 3;

/** @param {string[]} tags */
export const tagList = (tags) => tags.length > 0 && h("div.tags", ...tags.map((tag) => h("code", tag)));

/** @param {{name: string, critical: number, instances: number}} service */
const nameCell = ({ name, critical, instances }) =>
    h("div.long", detailLink("services", name), " ", critical === instances && badge("down", "bad"));

/** @param {{tags: string[]}} service */
const tagsCell = ({ tags }) => [
    tagList(tags.slice(0, maxTags)),
    tags.length > maxTags && h("small", `and ${count(tags.length - maxTags)} more`),
];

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
        ["Service", nameCell],
        ...statuses.map((name) => [labels[name], (each) => count(each[name])]),
        ["Tags", tagsCell],
    ],
});

export default viewOf("Services", [services], { isNamespaced: true });
