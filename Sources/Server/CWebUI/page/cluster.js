// The view of the cluster: a picture of it, and its history.

import { faultBanner, faults } from "./faults.js";
import { findings, loadFindings } from "./findings.js";
import { h, show } from "./html.js";
import { live, ownAlgorithms } from "./live.js";
import { knownAfter } from "./past.js";
import { here, loadPicture, picture } from "./picture.js";
import { stepList } from "./steps.js";
import { strip } from "./strip.js";
import { moment } from "./words.js";

const rowsShown = 60;
let place = null;
/// The step whose moment is looked at; null: now.
let chosen = null;
let minutes = 5;

export async function open(main) {
    place = main;
    await refresh();
}

export function close() {
    place = null;
    chosen = null;
}

export async function refresh() {
    loadFindings(draw);
    await loadPicture();
    draw();
}

const history = () => live.steps.filter((step) => ownAlgorithms.includes(step.algorithm));

export const onsteps = () => draw();

function draw() {
    if (!place || !live.cluster) return;
    const steps = history();
    const last = chosen ? steps.findIndex((step) => step.id === chosen) : steps.length - 1;
    if (last < 0) chosen = null;
    const past = chosen && last >= 0 ? knownAfter(steps.slice(0, last + 1)) : null;
    const width = place.clientWidth / (innerWidth >= 1100 ? 2 : 1) - 64;
    const then =
        past &&
        h(
            "p.then",
            { role: "status" },
            `As seen by ${here()} at ${moment(steps[last].time, { exact: true })}. `,
            h("button", { onclick: () => choose(null) }, "Back to live view"),
        );
    show(
        place,
        h("h1", faults.isModeOpen ? "Fault injection" : "Topology"),
        faults.isModeOpen && faultBanner(),
        h("p.summary", sentence(live.cluster)),
        h(
            "div.columns",
            h("section", { "aria-label": "Cluster diagram" }, then, picture(width, past, refresh)),
            timeline(steps, last, width),
        ),
        !past && findings(),
    );
    // What a slider shows does not follow its attributes once somebody has moved it.
    const slider = place.querySelector("#moment");
    if (slider) slider.value = last;
}

/// How the cluster is, which a node that is cut off can only say for itself.
function sentence({ leader, term, members, quorum, fault_tolerance: spare }) {
    const reached = members.filter((member) => member.role === "voter" && member.alive === "alive").length;
    if (reached < quorum) return `${here()} cannot reach a quorum, so writes through this node fail.`;
    if (!leader) return `${here()} has no leader in term ${term}; an election may be in progress.`;
    return `${leader} leads in term ${term}. Fault tolerance: ${spare} of ${members.length} nodes.`;
}

// MARK: History

function choose(id) {
    chosen = id;
    draw();
}

const ranges = [
    [1, "1 min"],
    [5, "5 min"],
    [60, "1 h"],
    [1440, "1 day"],
];

function timeline(steps, last, width) {
    const at = chosen && Date.parse(steps[last].time);
    // What came right after a moment belongs to it.
    const end = at ? Math.min(Date.now(), at + minutes * 12_000) : Date.now();
    const pick = (time) => {
        const step = steps.findLast((step) => Date.parse(step.time) <= time);
        choose(time > end - minutes * 600 || !step ? null : step.id);
    };
    const slide = ({ target }) =>
        choose(Number(target.value) >= steps.length - 1 ? null : steps[target.value].id);
    const widen = ({ target }) => {
        minutes = Number(target.value);
        draw();
    };
    const others = live.cluster.members.map(({ name }) => name).filter((name) => name !== here());
    const isStill = steps.length < 2;
    return h(
        "section",
        { "aria-labelledby": "history" },
        h("h2", { id: "history" }, "History"),
        h(
            "div.bar",
            h(
                "label",
                "Rewind ",
                h("input", {
                    type: "range",
                    id: "moment",
                    min: 0,
                    max: steps.length - 1,
                    disabled: isStill,
                    oninput: slide,
                }),
            ),
            h(
                "label",
                "Show ",
                h(
                    "select",
                    { onchange: widen },
                    ranges.map(([value, text]) => h("option", { value, selected: value === minutes }, text)),
                ),
            ),
        ),
        strip(steps, here(), others, { start: end - minutes * 60_000, end, width, pick, at }),
        stepList(steps.slice(Math.max(0, last + 1 - rowsShown), last + 1), choose),
        steps.length === 0 && h("p.empty", "No transitions since this node started."),
    );
}
