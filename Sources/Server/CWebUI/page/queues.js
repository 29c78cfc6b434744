// Queues, their next messages, and the retry of dead letters.

import { ask, look, path, route, tell } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { facts, smallTable } from "./table.js";
import { excerpt } from "./values.js";
import { badge, searchBox, tile } from "./widgets.js";
import { count, moment, span } from "./words.js";

const maxRetried = 100;
const maxInspected = 25;
const states = { dead: "Dead-lettered", ready: "Ready", in_flight: "In flight", delayed: "Delayed" };

/** Each message moves in a transaction, so none is lost or duplicated. @param {string} queue */
async function retryDeadLetters(queue) {
    const base = route("queues", queue);
    const { items } = await ask(path(`${base}/peek`, { limit: maxRetried }));
    let moved = 0;
    while (items[moved]?.dead_from) {
        const message = (await ask(`${base}/receive`, { method: "POST" }))?.items[0];
        if (!message?.dead_from) break;
        const { receipt, dead_from, body, body_b64, priority } = message;
        const enqueue = { queue: dead_from, body, body_b64, priority };
        await tell("POST", "/txn", { then: [{ ack: { queue, receipt } }, { enqueue }] });
        moved += 1;
    }
    return h("p", `Messages moved: ${moved}.`, items[moved] && " The next message is not a dead letter.");
}

const queues = new List({
    kind: "queues",
    hint: "curl $P/queues/mail -d hello",
    async fetch(cursor) {
        const { items: all, next } = await look("/queues", { limit: 500, cursor });
        const { state, text = "" } = this.parameters;
        // The list omits the settings, which name the dead-letter queues.
        const failing = all.filter(({ dead }) => dead > 0).slice(0, maxInspected);
        const sources = await Promise.all(
            failing.map(({ name }) => look(route("queues", name)).catch(() => ({}))),
        );
        const targets = new Set(sources.map((queue) => queue.dead_letter));
        for (const queue of all) queue.needsRetry = queue.ready > 0 && targets.has(queue.name);
        const items = all
            .filter((queue) => queue.name.includes(text) && (!state || queue[state] > 0))
            .sort((a, b) => b.needsRetry - a.needsRetry || Math.sign(b.dead) - Math.sign(a.dead));
        return { all, items, next };
    },
    tiles: ({ all }, { state }, update) =>
        Object.entries(states).map(([name, label]) => {
            const total = all.reduce((sum, queue) => sum + queue[name], 0);
            const onclick = () => update({ state: state === name ? "" : name });
            return tile(label, count(total), {
                tone: name === "dead" && all.some((queue) => queue.needsRetry) && "bad",
                onclick,
                isPressed: state === name,
            });
        }),
    filter: ({ text }, update) => [
        searchBox("Search queues", text, (text) => update({ text })),
        queues.pageNote(),
    ],
    columns: [
        ["Queue", ({ name, needsRetry }) => [name, " ", needsRetry && badge("dead letters", "bad")]],
        ...Object.entries(states).map(([name, label]) => [label, (queue) => count(queue[name])]),
    ],
    async more({ name }) {
        const base = route("queues", name);
        const [queue, { items }] = await Promise.all([look(base), look(`${base}/peek`, { limit: 10 })]);
        const cells = (item) => [
            item.id,
            excerpt(item, "body"),
            item.attempt,
            moment(item.enqueued_at),
        ];
        return () => [
            facts([
                ["Order", queue.order],
                ["Visibility timeout", span(queue.visibility_ms)],
                ["Oldest", span(queue.oldest_age_ms)],
                ["Dead-letter queue", queue.dead_letter],
            ]),
            smallTable(["Next", "Body", "Attempts", "Enqueued"], items, cells, "No message is ready."),
        ];
    },
    permission: "write",
    resource: ({ name }) => name,
    actions: ({ name, needsRetry }) => [
        needsRetry &&
            actionButton("Retry", {
                title: `Retry the dead letters in ${name}?`,
                text: `Up to ${maxRetried} messages return to their original queues.`,
                run: () => retryDeadLetters(name),
            }),
        actionButton("Purge", {
            title: `Purge queue ${name}?`,
            text: "All its messages are deleted, including those in flight.",
            isDestructive: true,
            confirmName: name,
            run: () => ask(`${route("queues", name)}/messages`, { method: "DELETE" }),
        }),
    ],
});

export default viewOf("Queues", [queues], { isNamespaced: true });
