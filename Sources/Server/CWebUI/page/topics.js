// Topics, their subscribers and their oldest messages.

import { ask, look, remove, route } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { facts, smallTable } from "./table.js";
import { excerpt } from "./values.js";
import { badge, searchBox } from "./widgets.js";
import { count, moment, size, span } from "./words.js";

const maxSubscribers = 100;
const maxMessages = 10;
const subscriberHeadings = ["Subscriber", "Cursor", "Lag", "Oldest unacknowledged"];

/** @param {{name: string, offset: number, lag: number, gap: boolean, oldest_published_at?: string}} item */
const subscriberCells = ({ name, offset, lag, gap, oldest_published_at }) => [
    [name, " ", gap && badge("gap", "bad")],
    offset,
    count(lag),
    moment(oldest_published_at),
];

/** @param {{offset: number, time: string, request?: boolean}} item */
const messageCells = (item) => [
    [item.offset, " ", item.request && badge("request")],
    excerpt(item, "body"),
    moment(item.time),
];

const topics = new List({
    kind: "topics",
    hint: "curl $P/topics/orders -d hello",
    async fetch(cursor) {
        const { items, next } = await look("/topics", { limit: 500, cursor });
        const { text = "" } = this.parameters;
        return { items: items.filter((topic) => topic.name.includes(text)), next };
    },
    filter: ({ text }, update) => [
        searchBox("Search topics", text, (text) => update({ text })),
        topics.pageNote(),
    ],
    columns: [
        ["Topic", ({ name }) => name],
        ["Messages", ({ messages }) => count(messages)],
        ["Size", ({ bytes, max_bytes }) => `${size(bytes)} of ${size(max_bytes)}`],
        ["Retention", ({ retention_ms }) => span(retention_ms)],
        ["Dropped", ({ dropped }) => count(dropped)],
    ],
    async more({ name, last_offset, created_at }) {
        const base = route("topics", name);
        const [subscribers, messages] = await Promise.all([
            look(`${base}/subscribers`, { limit: maxSubscribers }),
            look(`${base}/messages`, { limit: maxMessages }),
        ]);
        const sorted = subscribers.items.toSorted((a, b) => b.gap - a.gap || b.lag - a.lag);
        return () => [
            facts([
                ["Last offset", last_offset],
                ["Created", moment(created_at)],
            ]),
            smallTable(subscriberHeadings, sorted, subscriberCells, "No subscribers."),
            subscribers.next && h("p.hint", `Only the first ${maxSubscribers} by name are shown.`),
            smallTable(["Offset", "Body", "Published"], messages.items, messageCells, "No messages."),
            messages.more && h("p.hint", "Only the oldest messages are shown."),
        ];
    },
    permission: "write",
    resource: ({ name }) => name,
    actions: ({ name }) => [
        actionButton("Publish", {
            title: `Publish to ${name}`,
            fields: [h("label", "Message", h("textarea", { name: "body", rows: 6, spellcheck: "false" }))],
            async run({ body }) {
                const { offset } = await ask(route("topics", name), { method: "POST", body });
                return h("p", `Published at offset ${offset}.`);
            },
        }),
        actionButton("Delete", {
            title: `Delete topic ${name}?`,
            text: "All its messages and subscribers are deleted.",
            isDestructive: true,
            confirmName: name,
            run: () => remove("topics", name),
        }),
    ],
});

export default viewOf("Topics", [topics], { isNamespaced: true });
