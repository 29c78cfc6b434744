// Who can be written to, what is on its way to them, and the news.

import { ask, look, path, send, session, sourceOf } from "./api.js";
import { h } from "./html.js";
import { rawMembers } from "./json.js";
import { List, viewOf } from "./lists.js";
import { nodeURL } from "./scope.js";
import { smallTable } from "./table.js";
import { excerpt } from "./values.js";
import { count, moment, span } from "./words.js";

const shown = 50;

const participants = new List({
    kind: "participants",
    title: "Participants",
    id: (participant) => participant.participant,
    hint: 'curl -X PUT "$P/participants/a?ttl=60s"',
    columns: [
        ["Participant", (participant) => participant.participant],
        ["Home node", (participant) => participant.home],
        ["Since", (participant) => moment(participant.registered_at)],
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
                problem = refusal.message;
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
                problem && h("p.problem", { role: "alert" }, problem),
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

/// A snapshot asks every node, so it is taken when somebody wants one, and not by and by.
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
                "A consistent snapshot of all states and in-flight messages. ",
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
                !snapshot.complete && ` No response from: ${snapshot.missing.join(", ")}.`,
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
                ["Participant", "Home node", "State"],
                states.slice(0, shown),
                ([name, { home }]) => [name, home, h("code", excerpt(rawMembers(raw[name]), "state"))],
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

export default viewOf("Messages", [participants, onTheWay, links, events]);
