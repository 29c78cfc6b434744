// The first view: health, problems, nodes and the main charts.

import { faults } from "./faults.js";
import { copyBehind, findings, loadFindings, nodeReport, reportTime } from "./findings.js";
import { h } from "./html.js";
import { viewOf } from "./lists.js";
import { live } from "./live.js";
import { charts } from "./metrics.js";
import { here, loadPicture, ownLag, ownStore, roundTrip } from "./picture.js";
import { wideTable } from "./table.js";
import { badge, tile } from "./widgets.js";
import { count, moment, size, span } from "./words.js";

function tiles() {
    const { health, leader, term, members, quorum, revision, commit_index, fault_tolerance } = live.cluster;
    const healthy = members.filter((member) => member.health === "ok").length;
    const [status, tone, note] = {
        ok: ["Healthy", "good", `fault tolerance: ${fault_tolerance}`],
        degraded: ["Degraded", "warn", `fault tolerance: ${fault_tolerance}`],
        no_quorum: ["No quorum", "bad", "writes through this node fail"],
    }[health];
    return h(
        "div.tiles",
        tile("Status", status, { tone, note }),
        tile("Healthy nodes", `${healthy} of ${members.length}`, { note: `quorum: ${quorum}` }),
        tile("Leader", leader ?? "none", { note: `term ${count(term)}` }),
        tile("Revision", count(revision), { note: `commit index ${count(commit_index)}` }),
        tile("Keys", count(ownStore().keys), { note: size(ownStore().bytes) }),
    );
}

/**
 * Only the leader knows every node's lag. It reports lags of over two seconds to the followers.
 * @param {Record<string, any>} member
 */
function lag({ name, state, health, lag_entries, lag_ms }) {
    const describe = (entries, ms) =>
        entries === 0 ? "0" : `${count(entries)} ${entries === 1 ? "entry" : "entries"}, ${span(ms)}`;
    if (state === "leader") return "0";
    if (lag_entries !== null) return describe(lag_entries, lag_ms);
    if (name === here()) return span(ownLag());
    if (health === "ok") return "under 2 s";
    const reported = copyBehind(name);
    if (reported) return describe(reported.entries, reported.lag_ms);
    return health === "behind" ? "over 2 s" : "–";
}

/** Followers do not contact each other regularly. @param {Record<string, any>} member */
const lastContact = ({ last_contact_ms: ms, match_index, state }) =>
    ms !== null && (match_index !== null || state === "leader") && `${span(ms)} ago`;

/** @type {[string, (member: Record<string, any>) => unknown][]} */
const columns = [
    ["Role", ({ state }) => badge(state)],
    ["Health", ({ health }) => badge(health === "ok" ? "healthy" : health)],
    ["Address", ({ url }) => h("a", { href: `${url}/ui/` }, url.replace(/^\w+:\/\//, ""))],
    ["Term", ({ name }) => nodeReport(name) && count(nodeReport(name).term)],
    ["Revision", ({ name }) => nodeReport(name) && count(nodeReport(name).revision)],
    ["Lag", lag],
    ["Round trip", ({ name, alive }) => name !== here() && alive === "alive" && roundTrip(here(), name)],
    ["Last contact", (member) => (member.name === here() ? "this node" : lastContact(member))],
    ["Version", ({ version }) => version],
];

function nodes() {
    const row = (member) =>
        h(
            "tr",
            h("th", { scope: "row" }, member.name),
            columns.map(([, cell]) => h("td", cell(member) || "–")),
        );
    const note = reportTime() && h("small", `Terms and revisions as of ${moment(reportTime())}`);
    return h(
        "section",
        { "data-key": "nodes" },
        h("header", h("h2", { id: "nodes" }, "Nodes"), note),
        wideTable("nodes", ["Node", ...columns.map(([heading]) => heading)], live.cluster.members.map(row)),
    );
}

const summary = {
    load(redraw) {
        loadFindings(redraw);
        return loadPicture();
    },
    draw() {
        if (!live.cluster || !here()) return null;
        const injected = h(
            "p.banner",
            "Injected faults are active. ",
            h("a", { href: "#faults" }, "Review them"),
        );
        return [faults.items.length > 0 && injected, tiles(), findings(), nodes()];
    },
};

export default viewOf("Overview", [summary, charts(6)], { maxAge: 0 });
