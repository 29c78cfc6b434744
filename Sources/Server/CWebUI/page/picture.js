// The cluster as a picture: now, or as this node knew it at a moment of the past.

import { ask, look } from "./api.js";
import { diagram } from "./diagram.js";
import { actions, cutBetween, faultBar, faults, isPaused, loadFaults } from "./faults.js";
import { h } from "./html.js";
import { live } from "./live.js";
import { count, span } from "./words.js";

let state = null;
let skew = {};

/// Asks for what the picture shows besides `live.cluster`.
export async function loadPicture() {
    const answers = await Promise.all([look("/state"), ask("/clock/skew")]);
    state = answers[0];
    skew = answers[1].skew;
    await loadFaults(Boolean(state.faults));
}

/// The name of the node that the page came from.
export const here = () => state?.participant.replace(/^node:/, "") ?? "";

/// How old this node's copy of everything may be, in milliseconds.
export const ownLag = () => state?.store.lag_ms;

export const ownStore = () => state.store;

/// Draws it into a place of this width. `past` is what `knownAfter` gave, or null for now; `redraw` is called
/// when a button has changed something.
export function picture(width, past, redraw) {
    const members = live.cluster?.members ?? [];
    const nodes = members.map((member) => (past ? asKnown(member, past) : asIs(member)));
    const buttons = !past && faults.isModeOpen && faults.isAllowed ? actions(redraw) : null;
    const drawing = diagram(
        nodes,
        past ? () => ({ cut: "none" }) : link,
        Math.max(280, Math.min(width, 620)),
        buttons,
    );
    return h("div", { class: `picture${past ? " past" : ""}` }, drawing, past ? null : faultBar(redraw));
}

function asIs(member) {
    const isHere = member.name === here();
    const isThere = isHere || member.alive === "alive";
    const role = isThere ? member.state : member.alive;
    const note = member.lag_entries ? `${count(member.lag_entries)} behind` : "";
    return { name: member.name, role, isHere, note, isPaused: isPaused(member.name) };
}

function asKnown({ name }, past) {
    const isHere = name === here();
    const alive = past.members[name] ?? "alive";
    const other = alive === "alive" ? "follower" : alive;
    const role = isHere ? (past.role ?? "unknown") : name === past.leader ? "leader" : other;
    return { name, role, isHere, note: "", isPaused: false };
}

/// The round trip between two nodes in words: as this node has measured it, or for links between others what
/// follows from what they tell of their clocks, which half a round trip is the most that they can be wrong
/// by.
export function roundTrip(a, b) {
    const other = a === here() ? b : b === here() ? a : null;
    const measured = other && state?.links[other]?.rtt_ms;
    if (measured) return span(measured);
    const errors = toldErrors(a, b);
    return errors.length ? `≤ ${span(2 * Math.min(...errors))}` : "";
}

const toldErrors = (a, b) =>
    [
        [a, b],
        [b, a],
    ]
        .filter(([from]) => skew[from]?.age_ms < 10_000)
        .map(([from, to]) => skew[from].offsets[to]?.error_ms)
        .filter((error) => error !== undefined);

function link(a, b) {
    const members = live.cluster.members;
    const isOwn = a === here() || b === here();
    const isThere = (name) =>
        name === here() || members.find((member) => member.name === name)?.alive === "alive";
    return {
        cut: cutBetween(a, b),
        roundTrip: roundTrip(a, b),
        // Where many lines cross, only those of this node have room for a label.
        isLabelled: isOwn || members.length <= 4,
        isSilent: !isThere(a) || !isThere(b),
    };
}
