// The algorithms as they are told: states, steps and messages; and beside them what this node does right now.

import { ask } from "./api.js";
import { h, show } from "./html.js";
import { alsoFollow, live, ownAlgorithms } from "./live.js";
import { loadPicture, picture } from "./picture.js";
import { stepList, who } from "./steps.js";
import { facts, wideTable } from "./table.js";
import { count, moment, words } from "./words.js";

const justNow = 4000;
let place = null;
let algorithms = [];
let current = null;

export async function open(main, name) {
    place = main;
    if (algorithms.length === 0) algorithms = (await ask("/spec")).items;
    current = algorithms.find((algorithm) => algorithm.name === name) ?? algorithms[0];
    alsoFollow(current.name);
    await refresh();
}

export function close() {
    place = null;
    alsoFollow(null);
}

export async function refresh() {
    if (ownAlgorithms.includes(current.name)) await loadPicture();
    draw();
}

export const onsteps = () => draw();

function draw() {
    if (!place || !current || !live.cluster) return;
    const steps = live.steps.filter((step) => step.algorithm === current.name);
    const isOwn = ownAlgorithms.includes(current.name);
    const width = place.clientWidth / (innerWidth >= 1100 ? 2 : 1) - 64;
    show(
        place,
        h("h1", current.title),
        h(
            "nav.chips",
            { "aria-label": "Algorithms" },
            algorithms.map(({ name }) =>
                h(
                    "a",
                    { href: `#algorithms/${name}`, "aria-current": name === current.name && "true" },
                    name,
                ),
            ),
        ),
        h("p.hint", `These states apply to ${current.subject}. Source: ${current.source}`),
        h(
            "div.columns",
            h(
                "section",
                { "aria-label": "Activity" },
                isOwn && picture(width, null, refresh),
                h("h2", "Recent transitions on this node"),
                steps.length ? stepList(steps.slice(-40)) : h("p.empty", "No transitions yet."),
            ),
            h("section", { "aria-label": "Specification" }, states(steps), transitions(steps), messages()),
        ),
    );
}

/// Each state with those who are in it.
function states(steps) {
    const now = new Map();
    for (const step of steps) now.set(who(step), step.to);
    return [
        h("h2", "States"),
        h(
            "ul.states",
            current.states.map(({ name, meaning, initial }) => {
                const inside = [...now].filter(([, state]) => state === name).map(([subject]) => subject);
                // Where things are that nobody has asked for yet says nothing.
                const told =
                    initial && inside.length > 0 && ["absent", "outside"].includes(name) ? [] : inside;
                return h(
                    "li",
                    { class: told.length ? "taken" : "" },
                    h("b", words(name)),
                    ` ${meaning}`,
                    told.length > 0 &&
                        h(
                            "div.who",
                            `● ${told.slice(0, 8).join(", ")}`,
                            told.length > 8 && ` and ${count(told.length - 8)} more`,
                        ),
                );
            }),
        ),
    ];
}

function transitions(steps) {
    const last = new Map();
    const number = new Map();
    for (const step of steps) {
        const name = `${step.from} ${step.to} ${step.cause}`;
        last.set(name, step.time);
        number.set(name, (number.get(name) ?? 0) + 1);
    }
    const rows = current.transitions.map(({ from, to, cause, guard }) => {
        const name = `${from} ${to} ${cause}`;
        const time = last.get(name);
        const isFresh = time && Date.now() - Date.parse(time) < justNow;
        const cells = [words(from), words(to), guard, count(number.get(name)), time && moment(time)];
        return h(
            isFresh ? "tr.fresh" : "tr",
            { "data-key": name },
            cells.map((cell, place) => h(place === 2 ? "td.wide" : "td", cell)),
        );
    });
    return [
        h("h2", { id: "transitions" }, "Transitions"),
        wideTable("transitions", ["From", "To", "Condition", "Count", "Last seen"], rows),
    ];
}

function messages() {
    if (current.messages.length === 0) return null;
    return [h("h2", "Messages"), facts(current.messages.map(({ name, meaning }) => [words(name), meaning]))];
}
