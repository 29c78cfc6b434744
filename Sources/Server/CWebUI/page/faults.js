// Faults that are made on purpose. They act on what nodes tell each other, and heal by themselves.

import { ask, may, path, tell } from "./api.js";
import { h } from "./html.js";
import { span } from "./words.js";

export const faults = {
    /// Whether the nodes take faults, and whoever is signed in may make them.
    isAllowed: false,
    isModeOpen: false,
    /// Those that act.
    items: [],
    /// How long a new one is to act.
    time: "15s",
    /// Why the last one could not be made.
    problem: null,
};

/// Asks for the faults that act; `isEnabled` tells whether the node takes any.
export async function loadFaults(isEnabled) {
    faults.isAllowed = isEnabled && (await may("admin", "cluster"));
    faults.items = isEnabled ? (await ask("/faults")).items : [];
}

const isBroken = (fault) => fault.block || fault.drop === 1;
const has = (names, name) =>
    names === "*" || names === name || (Array.isArray(names) && names.includes(name));

/// Whether this fault keeps what `from` says from `to`.
function separates(fault, from, to) {
    switch (fault.kind) {
        case "link":
            return isBroken(fault) && has(fault.from, from) && has(fault.to, to);
        case "one_way":
            return has(fault.from, from) && has(fault.to, to);
        case "partition": {
            if (fault.bridge.includes(from) || fault.bridge.includes(to)) return false;
            const group = (name) => fault.groups.findIndex((names) => names.includes(name));
            return group(from) !== group(to);
        }
        default:
            return false;
    }
}

/// Whether the link between two nodes is cut: "none", "one" way, or "both".
export function cutBetween(a, b) {
    const ways = [
        [a, b],
        [b, a],
    ].filter(([from, to]) => faults.items.some((fault) => separates(fault, from, to)));
    return ["none", "one", "both"][ways.length];
}

export const isPaused = (name) => faults.items.some((fault) => fault.kind === "pause" && fault.node === name);

/// What the buttons in the diagram do; `done` is called after each.
export const actions = (done) => ({
    cut: (a, b) => attempt(done, () => Promise.all([block(a, b), block(b, a)])),
    heal: (a, b) =>
        attempt(done, () => {
            const those = faults.items.filter((fault) => separates(fault, a, b) || separates(fault, b, a));
            return Promise.all(those.map(end));
        }),
    pause: (name) =>
        attempt(done, () =>
            tell("POST", path(`/faults/nodes/${encodeURIComponent(name)}/pause`, { for: faults.time })),
        ),
});

const block = (from, to) =>
    tell(
        "PUT",
        path(`/faults/links/${encodeURIComponent(from)}/${encodeURIComponent(to)}`, { ttl: faults.time }),
        { block: true },
    );

async function end(fault) {
    try {
        await ask(`/faults/${encodeURIComponent(fault.id)}`, { method: "DELETE" });
    } catch (refusal) {
        // It has healed by itself meanwhile.
        if (refusal.status !== 404) throw refusal;
    }
}

async function attempt(done, act) {
    faults.problem = null;
    try {
        await act();
    } catch (refusal) {
        faults.problem = refusal.message;
    }
    await done();
}

export const faultBanner = () =>
    h(
        "p.banner",
        faults.isAllowed
            ? "These controls disrupt the running cluster immediately. Each fault expires by itself."
            : 'Fault injection needs nodes started with --enable-faults, and admin permission on "cluster".',
    );

/// Says what the buttons do, and lists what acts.
export function faultBar(done) {
    if (!faults.isModeOpen || !faults.isAllowed) return null;
    const times = [
        ["5s", "5 s"],
        ["15s", "15 s"],
        ["60s", "60 s"],
    ];
    return h(
        "div.faults",
        h(
            "label",
            "× cuts a link, ‖ pauses a node, for ",
            h(
                "select",
                { onchange: (event) => (faults.time = event.target.value) },
                times.map(([value, text]) => h("option", { value, selected: value === faults.time }, text)),
            ),
        ),
        faults.items.length > 0 &&
            h(
                "ul.plain",
                faults.items.map((fault) =>
                    h(
                        "li",
                        { "data-key": fault.id },
                        `${describe(fault)}, ${span(fault.expires_in_ms)} left `,
                        fault.kind !== "pause" &&
                            h("button", { onclick: () => attempt(done, () => end(fault)) }, "Remove"),
                    ),
                ),
            ),
        faults.problem && h("p.problem", { role: "alert" }, faults.problem),
    );
}

function describe(fault) {
    const names = (value) => [value].flat().join(", ");
    switch (fault.kind) {
        case "pause":
            return `${fault.node} is paused`;
        case "slow_disk":
            return `The disk of ${fault.node} is slow`;
        case "partition":
            return `Partition: ${fault.groups.map((group) => group.join(", ")).join(" | ")}`;
        case "one_way":
            return `Cut from ${names(fault.from)} to ${names(fault.to)}`;
        default:
            return `${isBroken(fault) ? "Cut" : "Degraded link"} from ${fault.from} to ${fault.to}`;
    }
}
