// What is wrong, as GET /doctor tells it. All nodes take part in that answer, so it is asked for seldom: every
// now and then, and soon after something has happened.

import { ask } from "./api.js";
import { h } from "./html.js";
import { live } from "./live.js";

const askEvery = () => (live.cluster?.members.length > 7 ? 15_000 : 5_000);
const leastPause = 3_000;

let report = { findings: [], unknown: [] };
let askedAt = 0;
/// The last step that was known then, and how the cluster was.
let lastState;

/// Asks again if it is time, and calls `redraw` when the answer is there.
export async function loadFindings(redraw) {
    const state = `${live.steps.at(-1)?.id} ${live.cluster?.health}`;
    const age = Date.now() - askedAt;
    if (age < leastPause || (age < askEvery() && state === lastState)) return;
    askedAt = Date.now();
    lastState = state;
    try {
        report = { ...(await ask("/doctor")), time: Date.now() };
        redraw();
    } catch {
        // Whether the node answers is told elsewhere; what it found last stays for now.
    }
}

/// A node's term and revision, if it responded.
export const nodeReport = (name) => report.nodes?.find((node) => node.name === name);
export const reportTime = () => report.time;

/// How much a node lacks of the log, if that was found.
export const copyBehind = (name) =>
    report.findings.find(({ code, nodes }) => code === "node_behind" && nodes[0] === name)?.evidence;

/// The list of them; nothing if all is well.
export function findings() {
    const { findings, unknown } = report;
    if (findings.length + unknown.length === 0) return null;
    return h(
        "section",
        { "aria-labelledby": "findings" },
        h("h2", { id: "findings" }, "Problems"),
        h(
            "ul.findings",
            findings.map(({ severity, detail, effect, next }) =>
                h(
                    "li",
                    { class: severity },
                    h("b", `${severity}: `),
                    detail,
                    h("small", effect, " ", h("code", next)),
                ),
            ),
            unknown.map((text) => h("li", text)),
        ),
    );
}
