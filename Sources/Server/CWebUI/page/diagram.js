// The nodes on a circle, and a line for each pair of them.

import { s } from "./html.js";

const roleWords = {
    leader: "leader",
    follower: "follower",
    candidate: "candidate",
    preCandidate: "pre-vote",
    learner: "learner",
    dead: "dead",
    suspect: "suspected",
    left: "left",
    unknown: "?",
};

/// Draws the nodes `{ name, role, isHere, note, isPaused }` and what `link(a, b)` tells of each pair: `{
/// roundTrip, isLabelled, cut: "none" | "one" | "both", isSilent }`. With `actions` there are buttons to cut
/// links and pause nodes.
export function diagram(nodes, link, width, actions) {
    const small = nodes.length > 5 || width < 420;
    const radius = small ? 29 : 36;
    const height = Math.min(width, nodes.length > 4 ? 440 : 340);
    const places = spread(nodes.length, width, height, radius);
    const lines = [];
    const buttons = [];
    for (let a = 0; a < nodes.length; a++) {
        for (let b = a + 1; b < nodes.length; b++) {
            // Lines across the middle would all have their middle in the same place.
            const share = nodes.length % 2 === 0 && b - a === nodes.length / 2 ? 0.34 : 0.5;
            const [from, to] = [places[a], places[b]];
            const at = { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
            const told = link(nodes[a].name, nodes[b].name);
            lines.push(line(from, to, told));
            buttons.push(...middle(nodes[a].name, nodes[b].name, at, told, actions));
        }
    }
    return s(
        "svg.diagram",
        {
            viewBox: `0 0 ${width} ${height}`,
            width,
            height,
            role: "group",
            "aria-label": "Nodes and the links between them",
        },
        lines,
        buttons,
        nodes.map((node, place) => circle(node, places[place], radius, actions)),
    );
}

/// Places on an ellipse, the first at the top, that use the whole height.
function spread(number, width, height, radius) {
    const turns = Array.from({ length: number }, (_, place) => ((place / number) * 2 - 0.5) * Math.PI);
    const lowest = Math.max(0, ...turns.map(Math.sin));
    const top = radius + 8;
    const stretch = (height - top - radius - 26) / (1 + lowest);
    const reach = Math.min(width / 2 - radius - 16, stretch * 1.5);
    return turns.map((turn) => ({
        x: width / 2 + reach * Math.cos(turn),
        y: top + stretch * (1 + Math.sin(turn)),
    }));
}

function line(from, to, { cut, isSilent }) {
    const state = cut === "none" ? (isSilent ? "silent" : "open") : `cut ${cut}`;
    return s("line", { class: `link ${state}`, x1: from.x, y1: from.y, x2: to.x, y2: to.y });
}

function middle(a, b, at, { roundTrip, isLabelled, cut }, actions) {
    const parts = [];
    const isCut = cut !== "none";
    const label = isCut ? (cut === "one" ? "cut one way" : "cut") : isLabelled && roundTrip;
    if (label) parts.push(s("text.label", { x: at.x, y: at.y + (actions ? 24 : 4) }, label));
    if (!actions) return parts;
    const name = `${isCut ? "Heal" : "Cut"} the link between ${a} and ${b}`;
    const act = () => (isCut ? actions.heal(a, b) : actions.cut(a, b));
    const sign = isCut ? "M-4 0H4M0-4V4" : "M-3.5-3.5 3.5 3.5M3.5-3.5-3.5 3.5";
    parts.push(button(name, at, sign, act, { isOn: isCut, hint: roundTrip && `, round trip ${roundTrip}` }));
    return parts;
}

function circle({ name, role, isHere, note, isPaused }, { x, y }, radius, actions) {
    const state = isPaused ? "paused" : (roleWords[role] ?? role);
    const parts = [
        s("circle", { cx: x, cy: y, r: radius }),
        role === "leader" && s("circle.ring", { cx: x, cy: y, r: radius + 4 }),
        s("text.name", { x, y: y - 2 }, name.length > 9 ? `${name.slice(0, 8)}…` : name),
        s("text.role", { x, y: y + 13 }, state),
        s("text.label", { x, y: y + radius + 17 }, [isHere && "this node", note].filter(Boolean).join(", ")),
        s("title", `${name} ${state}`),
    ];
    const edge = { x: x + radius * 0.8, y: y - radius * 0.8 };
    if (actions && !isPaused) {
        parts.push(button(`Pause ${name}`, edge, "M-2.5-4V4M2.5-4V4", () => actions.pause(name)));
    }
    return s("g", { class: `node ${isPaused ? "paused" : role}` }, parts);
}

/// A round button with a sign in it, for pointers and for the keyboard.
function button(name, { x, y }, sign, act, { isOn = false, hint = "" } = {}) {
    return s(
        "g",
        {
            class: `button${isOn ? " on" : ""}`,
            transform: `translate(${x} ${y})`,
            role: "button",
            tabindex: 0,
            "aria-label": name,
            onclick: act,
            onkeydown: (event) => {
                if (event.key !== "Enter" && event.key !== " ") return;
                event.preventDefault();
                act();
            },
        },
        s("title", name + hint),
        s("circle.touch", { r: 14 }),
        s("circle", { r: 10 }),
        s("path", { d: sign }),
    );
}
