// Participants, their inboxes and states, and the default namespace's links and events.

import { ask, look, may, path, remove, route, send, session, sourceOf } from "./api.js";
import { actionButton, field } from "./dialog.js";
import { h } from "./html.js";
import { rawMembers } from "./json.js";
import { List, viewOf } from "./lists.js";
import { nodeURL, selected } from "./scope.js";
import { smallTable } from "./table.js";
import { excerpt } from "./values.js";
import { badge } from "./widgets.js";
import { count, moment, span } from "./words.js";

const shown = 50;

/**
 * The body of a message, or the cause of a gap.
 * @param {{gap?: boolean, reason?: string, missed?: number}} item
 */
const content = (item) =>
    item.gap
        ? [badge("gap", "bad"), " ", item.reason, item.missed > 0 && ` (${count(item.missed)} missed)`]
        : excerpt(item, "body");

/** Reading renews the lease, so the page does not poll inboxes. @param {string} name */
const inboxButton = (name) =>
    actionButton("Inbox", {
        title: `Inbox of ${name}`,
        text: "Reading acknowledges nothing, but renews the participant's lease.",
        submitLabel: "Read",
        async run() {
            const { items, depth } = await ask(path(route("inbox", name), { max: shown }));
            const cells = (item) => [item.from ?? "", item.channel ?? "", content(item), moment(item.time)];
            return h(
                "div.scroll",
                smallTable(["From", "Channel", "Body", "Time"], items, cells, "No messages."),
                depth > items.length && h("p.hint", `and ${count(depth - items.length)} more`),
            );
        },
    });

/** @param {string} name */
const sendButton = (name) =>
    actionButton("Send", {
        title: `Send to ${name}`,
        text: "The message is replicated, and stays in the inbox until it is acknowledged.",
        fields: [
            field("Channel", "channel", { placeholder: "default" }),
            h("label", "Message", h("textarea", { name: "body", rows: 6, spellcheck: "false" })),
        ],
        async run({ channel, body }) {
            const target = path(route("messages", name), { delivery: "logged", channel });
            const { id } = await ask(target, { method: "POST", body });
            return h("p", `Sent as ${id}.`);
        },
    });

/** @param {string} name */
const deleteButton = (name) =>
    actionButton("Delete", {
        title: `Delete participant ${name}?`,
        text: "Its inbox and state are deleted.",
        isDestructive: true,
        confirmName: name,
        run: () => remove("participants", name),
    });

const participants = new List({
    kind: "participants",
    title: "Participants",
    id: (participant) => participant.participant,
    hint: 'curl -X PUT "$P/participants/a?ttl=60s"',
    columns: [
        ["Participant", (participant) => participant.participant],
        ["Since", (participant) => moment(participant.registered_at)],
    ],
    async checkPermissions(items) {
        for (const item of items) {
            const resource = `participants:${item.participant}`;
            item.maySend = await may("write", resource);
            item.mayAcquire = await may("acquire", resource);
            item.mayChange = item.maySend || item.mayAcquire;
        }
    },
    actions: ({ participant, maySend, mayAcquire }) => [
        mayAcquire && inboxButton(participant),
        maySend && sendButton(participant),
        mayAcquire && deleteButton(participant),
    ],
});

/// A part that is loaded whole. `needs` is the kind of things that one must be able to see.
const part = (name, needs, title, load, body) => {
    let answer = null;
    let problem = null;
    const self = {
        async load() {
            if (!session.sees(needs)) return;
            try {
                answer = await load();
                problem = null;
            } catch (refusal) {
                if (refusal.status === 401) throw refusal;
                problem = refusal;
            }
        },
        draw(redraw) {
            const again = async () => {
                await self.load();
                redraw();
            };
            return h(
                "section",
                { "aria-labelledby": name, "data-key": name, id: `${name}-part` },
                h("h2", { id: name }, title),
                !session.sees(needs) &&
                    h("p.empty", `Permission denied: you need read permission on "${needs}".`),
                problem?.code === "cross_shard"
                    ? h("p.empty.cross-shard", `Not available: ${problem.message}.`)
                    : problem && h("p.problem", { role: "alert" }, problem.message),
                answer &&
                    !problem &&
                    h(
                        "div.scroll",
                        { tabindex: 0, role: "group", "aria-labelledby": name },
                        body(answer, again),
                    ),
            );
        },
    };
    return self;
};

let cut = null;

/// A snapshot has every unacknowledged message, so it is taken only on request.
const onTheWay = part(
    "on-the-way",
    "participants",
    "Global snapshot",
    async () => (cut ??= await ask("/state/snapshot", { method: "POST" })),
    (snapshot, again) => {
        const messages = Object.values(snapshot.channels).flat();
        const states = Object.entries(snapshot.states);
        const raw = rawMembers(rawMembers(sourceOf(snapshot)).states);
        return [
            h(
                "p",
                "A consistent snapshot of all states and unacknowledged messages. ",
                h(
                    "button",
                    {
                        onclick: () => {
                            cut = null;
                            return again();
                        },
                    },
                    "Refresh",
                ),
                !snapshot.complete && ` It lacks: ${snapshot.missing.map(({ name }) => name).join(", ")}.`,
            ),
            smallTable(
                ["Message", "From", "To", "Body", ""],
                messages.slice(0, shown),
                (message) => [
                    message.id,
                    message.from,
                    message.to,
                    excerpt(message, "body"),
                    message.in_inbox ? "in inbox" : "in flight",
                ],
                "No messages are in flight.",
            ),
            messages.length > shown && h("p.hint", `and ${count(messages.length - shown)} more`),
            smallTable(
                ["Participant", "State"],
                states.slice(0, shown),
                ([name]) => [name, h("code", excerpt(rawMembers(raw[name]), "state"))],
                "No participant has a state.",
            ),
        ];
    },
);

const links = part(
    "links",
    "cluster",
    "Links of this node",
    async () => (await look("/state")).links,
    (links) =>
        smallTable(
            ["To", "State", "Round trip", "Sent", "Received", "Failed", "Queued", "Datagrams lost"],
            Object.entries(links),
            ([name, link]) => [
                name,
                link.state,
                span(link.rtt_ms),
                count(link.sent),
                count(link.received),
                count(link.failed),
                count(link.queued),
                `${link.datagrams?.loss_pct ?? 0} %`,
            ],
            "This node has no peers.",
        ),
);

const events = part(
    "events",
    "events",
    "Events",
    async () => {
        const response = await send(path("/events", { wait: "0s" }), {
            headers: { Accept: "application/x-ndjson" },
        });
        const lines = (await response.text()).split("\n").filter((line) => line);
        return lines
            .slice(-shown)
            .map((line) => JSON.parse(line))
            .filter((event) => event.id)
            .reverse();
    },
    (events) =>
        events.length === 0
            ? h(
                  "p.empty",
                  "None yet. To publish one: ",
                  h("code", `curl ${nodeURL}/events/deploy -d v42`),
              )
            : smallTable(["Topic", "Body", "From", "Time"], events, (event) => [
                  event.topic,
                  excerpt(event, "body"),
                  event.origin,
                  moment(event.hlc.split("/")[0]),
              ]),
);

export default viewOf("Messages", [participants, onTheWay, ...(selected ? [] : [links, events])], {
    isNamespaced: true,
});
