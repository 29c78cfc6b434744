// The placement view: a grid of nodes by shards, and the moves in progress. It reads only the catalogue
// in the default namespace, because a request inside another namespace would keep that group awake.

import { look, Refusal } from "./api.js";
import { h, show } from "./html.js";
import { live } from "./live.js";
import { catalogue, groupNames, loadCatalogue } from "./namespaces.js";
import { nodeURL, pageURL } from "./scope.js";
import { wideTable } from "./table.js";
import { count, span } from "./words.js";

/// The symbol and description of each state of a replica.
const replicaStates = {
    voting: ["●", "voting"],
    joining: ["+", "joining, not yet voting"],
    leaving: ["−", "leaving"],
};

const reasons = {
    request: "an operator changed the namespace or the members",
    repair: "a node has been unreachable for too long",
    drain: "a node is draining",
    zone: "spreads the replicas over more zones",
    memory: "a node is low on memory",
    balance: "a node has more replicas than others",
};

/// A list that is shown one page at a time. The page sizes bound the DOM and the number of requests.
class Pager {
    constructor(noun, size) {
        Object.assign(this, { noun, size, start: 0, total: 0, filter: "" });
    }

    /// Returns the current page of the items whose `text` contains the filter.
    page(items, text) {
        const matching = items.filter((item) => text(item).toLowerCase().includes(this.filter));
        this.total = matching.length;
        if (this.start >= this.total) this.start = 0;
        return matching.slice(this.start, this.start + this.size);
    }

    controls(label, onchange) {
        const { noun, start, size, total } = this;
        const oninput = ({ target }) => {
            Object.assign(this, { filter: target.value.trim().toLowerCase(), start: 0 });
            onchange();
        };
        const button = (text, target) => {
            const onclick = () => {
                this.start = target;
                onchange();
            };
            const disabled = target < 0 || target >= total;
            return h("button", { "aria-label": `${text} ${noun}`, disabled, onclick }, text);
        };
        return h(
            "div.bar",
            { id: `${noun}-pager` },
            label && h("label", `${label} `, h("input", { type: "search", value: this.filter, oninput })),
            total > size && [
                button("Previous", start - size),
                `${count(start + 1)}–${count(Math.min(start + size, total))} of ${count(total)} ${noun}`,
                button("Next", start + size),
            ],
        );
    }
}

const groupPager = new Pager("groups", 24);
const nodePager = new Pager("nodes", 50);
const movePager = new Pager("moves", 10);

let container = null;
let placement = null;
/// The groups of the current page.
let groups = [];
/// The pending or completed GET /ns/NAME of each sharded namespace, since the catalogue was loaded.
const shardRequests = new Map();
let problem = null;
let generation = 0;

export function open(main) {
    container = main;
    return refresh(true);
}

export function close() {
    container = null;
}

export async function refresh(hasChanged) {
    if (!hasChanged && !problem) return draw();
    try {
        [placement] = await Promise.all([look("/placement"), loadCatalogue()]);
    } catch (error) {
        return fail(error);
    }
    shardRequests.clear();
    await loadGroups();
}

/// Loads the groups of the current page. GET /ns lists only the union of a sharded namespace's nodes.
async function loadGroups() {
    const current = ++generation;
    const all = catalogue.items.flatMap((namespace) =>
        groupNames(namespace).map((name) => ({ name, namespace })),
    );
    const requests = groupPager
        .page(all, ({ name }) => name)
        .map(async ({ name, namespace }) =>
            namespace.shards > 1
                ? (await loadShards(namespace.name)).find((shard) => shard.name === name)
                : namespace,
        );
    try {
        const loaded = await Promise.all(requests);
        if (current !== generation) return;
        groups = loaded.filter(Boolean);
        problem = null;
        draw();
    } catch (error) {
        if (current === generation) fail(error);
    }
}

function loadShards(name) {
    if (!shardRequests.has(name)) {
        const request = look(`/ns/${encodeURIComponent(name)}`).then(
            (namespace) => namespace.groups ?? [],
            (error) => {
                // The namespace was deleted after it was listed.
                if (error.code === "namespace_not_found") return [];
                throw error;
            },
        );
        shardRequests.set(name, request);
    }
    return shardRequests.get(name);
}

function fail(error) {
    if (!(error instanceof Refusal) || error.status === 401) throw error;
    problem = error.message;
    draw();
}

// MARK: Drawing

function draw() {
    if (!container || !(placement || problem)) return;
    show(
        container,
        h("h1", "Placement"),
        problem ? h("div", h("p.problem", { role: "alert" }, problem)) : [summary(), grid(), moves()],
    );
}

function summary() {
    const { items, isTruncated } = catalogue;
    const quantity = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
    return h(
        "p.hint",
        isTruncated && "The first ",
        `${quantity(items.length, "namespace")} on ${quantity(placement.nodes.length, "node")}, `,
        `${quantity(placement.moves.length, "move")} in progress. `,
        placement.paused
            ? h("b.warning", "Automatic moves are paused; drains continue.")
            : `The replicas of an unreachable node are rebuilt after ${span(placement.repair_after_ms)}.`,
        " The default namespace is not shown.",
    );
}

function grid() {
    const nodes = nodePager.page(placement.nodes, ({ name, zone }) => `${name} ${zone ?? ""}`);
    const members = new Map(live.cluster?.members.map((member) => [member.name, member]));
    const heading = ({ name, state }) =>
        h("span.group", h("a", { href: pageURL(name, "keys") }, name), state !== "ready" && ` (${state})`);
    return h(
        "section.placement",
        { "aria-labelledby": "replicas" },
        h("h2", { id: "replicas" }, "Replicas"),
        groupPager.controls("Namespace or shard", loadGroups),
        nodePager.controls("Node or zone", draw),
        wideTable(
            "replicas",
            ["Node", "Zone", "Replicas", ...groups.map(heading)],
            nodes.map((node) => nodeRow(node, members.get(node.name))),
        ),
        catalogue.items.length === 0
            ? h("p.empty", "None yet. To create one: ", h("code", `curl -X PUT ${nodeURL}/ns/orders`))
            : (groups.length === 0 || nodes.length === 0) && h("p.empty", "Nothing matches the filter."),
        h(
            "div.bar.hint",
            Object.entries(replicaStates).map(([state, [symbol, text]]) =>
                h("span", h(`span.replica.${state}`, symbol), ` ${text}`),
            ),
        ),
    );
}

function nodeRow(node, member) {
    const isUnreachable = ["suspect", "dead", "left"].includes(member?.alive);
    return h(
        "tr",
        { "data-key": node.name },
        h(
            "th",
            { scope: "row" },
            node.name,
            node.draining && h("small.warning", " draining"),
            isUnreachable && h("small.warning", " unreachable"),
        ),
        h("td", node.zone ?? "–"),
        h("td", count(node.replicas)),
        groups.map((group) => replicaCell(group, node.name)),
    );
}

function replicaState(group, node) {
    if (group.leaving.includes(node)) return "leaving";
    if (group.joining.includes(node)) return "joining";
    return group.nodes.includes(node) ? "voting" : null;
}

function replicaCell(group, node) {
    const state = replicaState(group, node);
    if (!state) return h("td.replica");
    const label = `${group.name} on ${node}: ${state}`;
    return h(`td.replica.${state}`, { title: label, "aria-label": label }, replicaStates[state][0]);
}

/// Adds the groups to a move's name where that alone does not identify it.
function labelled(move) {
    const { name, group, shards, destination } = move;
    if (destination) return { ...move, name: `${name} (group ${group} to ${destination.group})` };
    return shards ? { ...move, name: `${name} (group ${group})` } : move;
}

function moves() {
    const rows = movePager
        .page(placement.moves.map(labelled), ({ name }) => name)
        .map(({ name, leaving, joining, reason }) =>
            h(
                "tr",
                { "data-key": name },
                h("th", { scope: "row" }, name),
                h("td", leaving.join(", ") || "–"),
                h("td", joining.join(", ") || "–"),
                h("td.wide", reason, Object.hasOwn(reasons, reason) && `: ${reasons[reason]}`),
            ),
        );
    return h(
        "section.moves",
        { "aria-labelledby": "moves" },
        h("h2", { id: "moves" }, "Moves"),
        rows.length === 0
            ? h("p.empty", "No replica is moving.")
            : [
                  wideTable("moves", ["Namespace or shard", "Leaving", "Joining", "Reason"], rows),
                  movePager.controls(null, draw),
              ],
    );
}
