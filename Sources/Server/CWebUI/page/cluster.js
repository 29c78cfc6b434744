// The view of the cluster: a picture of it, its history, and a table of the nodes.

import { ask, may, path, session } from "./api.js";
import { copyBehind, findings, loadFindings } from "./findings.js";
import { h, show } from "./html.js";
import { live, ownAlgorithms } from "./live.js";
import { knownAfter } from "./past.js";
import { here, loadPicture, ownLag, picture, roundTrip } from "./picture.js";
import { stepList } from "./steps.js";
import { strip } from "./strip.js";
import { wideTable } from "./table.js";
import { count, moment, span } from "./words.js";

export const title = "Cluster";
export const kind = "cluster";

const rowsShown = 60;
let place = null;
let mayLead = false;
/// The step whose moment is looked at; null: now.
let chosen = null;
let minutes = 5;
let problem = null;
/// What each node said of itself when all were asked, and when that was.
let survey = null;

export async function open(main) {
    place = main;
    await refresh();
}

export function close() {
    place = null;
    chosen = null;
}

export async function refresh() {
    mayLead = await may("admin", "cluster");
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
    const width = place.clientWidth > 900 ? place.clientWidth / 2 - 12 : place.clientWidth;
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
        h("h1", sentence(live.cluster)),
        !past && findings(),
        h(
            "div.columns",
            h("section", { "aria-label": "Cluster diagram" }, then, picture(width, past, refresh)),
            timeline(steps, last, width),
        ),
        nodes(live.cluster.members),
    );
    // What a slider shows does not follow its attributes once somebody has moved it.
    const slider = place.querySelector("#moment");
    if (slider) slider.value = last;
}

/// How the cluster is, which a node that is cut off can only say for itself.
function sentence({ leader, term, members, quorum, fault_tolerance: spare }) {
    const reached = members.filter((member) => member.role === "voter" && member.alive === "alive").length;
    if (reached < quorum)
        return `${here()} cannot reach a quorum, so writes through this node fail.`;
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

// MARK: Nodes

const headings = [
    "Node",
    "Role",
    "State",
    "Lag",
    "Round trip",
    "Last contact",
    "Version",
    "Term",
    "Revision",
    "",
];

/// Asks each node for its term and revision. All of them take part in that, so it is done when somebody wants it.
async function askAll() {
    problem = null;
    try {
        const { states } = await ask("/state/snapshot", { method: "POST" });
        survey = { states, time: Date.now() };
    } catch (refusal) {
        problem = refusal.message;
    }
    draw();
}

function nodes(members) {
    return h(
        "section",
        { "aria-labelledby": "nodes" },
        h("h2", { id: "nodes" }, "Nodes"),
        wideTable("nodes", headings, members.map(row)),
        problem && h("p.problem", { role: "alert" }, problem),
        session.sees("participants") &&
            h(
                "div.bar",
                h("button", { id: "ask-all", onclick: askAll }, "Query each node's term and revision"),
                survey && `As of ${moment(survey.time)}.`,
            ),
    );
}

function row(member) {
    const { name, role, wanted, state, health, version } = member;
    const isHere = name === here();
    const told = survey?.states[name]?.state;
    const canLead = mayLead && role === "voter" && state !== "leader" && health === "ok";
    const cells = [
        wanted ? `${role}, becoming ${wanted}` : role,
        health === "ok" ? state : `${state}, ${health}`,
        lag(member),
        (!isHere && roundTrip(here(), name)) || "–",
        isHere ? "this node" : heard(member),
        version ?? "–",
        told ? count(told.term) : "–",
        told ? count(told.revision) : "–",
        canLead && h("button", { onclick: () => handOver(name) }, "Make leader"),
    ];
    return h(
        "tr",
        { "data-key": name },
        h("th", { scope: "row" }, isHere ? name : link(member)),
        cells.map((cell) => h("td", cell)),
    );
}

const link = ({ name, url }) => h("a", { href: `${url}/ui/` }, name);

/// Followers hear each other only by the way, so that says nothing.
function heard({ last_contact_ms: ms, match_index: match, state }) {
    return ms === null || (match === null && state !== "leader") ? "–" : `${span(ms)} ago`;
}

/// The leader knows how far each node is behind. Others know it of themselves, and hear from the leader who is
/// behind for more than two seconds.
function lag({ name, state, health, lag_entries: entries, lag_ms: ms }) {
    if (state === "leader") return "0";
    if (entries !== null) return missing(entries, ms);
    if (name === here()) return span(ownLag());
    if (health === "ok") return "under 2 s";
    const told = copyBehind(name);
    if (told) return missing(told.entries, told.lag_ms);
    return health === "behind" ? "over 2 s" : "–";
}

const missing = (entries, ms) =>
    entries === 0 ? "0" : `${count(entries)} ${entries === 1 ? "entry" : "entries"}, ${span(ms)}`;

async function handOver(name) {
    problem = null;
    try {
        await ask(path("/leader/transfer", { to: name }), { method: "POST" });
    } catch (refusal) {
        problem = refusal.message;
    }
    await refresh();
}
