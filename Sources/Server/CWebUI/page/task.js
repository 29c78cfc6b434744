// The page of one task: its state, its data and the history of its attempts.

import { look, may, path, route, send, sourceOf } from "./api.js";
import { detailLink, detailView, panel } from "./detail.js";
import { h } from "./html.js";
import { rawMembers } from "./json.js";
import { facts, wideTable } from "./table.js";
import { taskActions } from "./task-actions.js";
import { valueBlock } from "./values.js";
import { badge } from "./widgets.js";
import { moment, span, words } from "./words.js";

const events = {
    retried: "attempt failed",
    given_up: "last attempt failed",
    requeued: "retried on request",
};

/** @type {(id: string) => Promise<{steps: object[], note?: string}>} */
async function loadHistory(id) {
    if (!(await may("watch", "tasks"))) {
        return { steps: [], note: 'Permission denied: you need watch permission on "tasks".' };
    }
    const response = await send(path("/tasks/watch", { subject: id, wait: "0s" }), {
        headers: { Accept: "application/x-ndjson" },
    });
    const lines = (await response.text()).split("\n").filter(Boolean);
    const steps = lines.map((line) => JSON.parse(line)).filter((step) => step.subject === id);
    if (steps[0]?.cause === "added") return { steps };
    return { steps, note: "Earlier events may be missing: a node keeps the last 1,000 of all tasks." };
}

/** @param {string} id */
async function load(id) {
    // Other words after /tasks/ are routes of their own.
    if (!/^t-\d+$/.test(id)) return {};
    const task = await look(route("tasks", id));
    const history = await loadHistory(id).catch((error) => ({ steps: [], note: error.message }));
    return { task, history, mayChange: await may("write", `tasks:${task.kind}`) };
}

/** @param {Record<string, any>} task */
const summary = (task) =>
    facts([
        ["State", badge(task.state)],
        ["Kind", task.kind],
        ["Attempts", `${task.attempts} of ${task.max_attempts}`],
        ["Worker", task.worker],
        ["Cause", words(task.cause)],
        ["Depends on", task.after?.map((id) => [detailLink("tasks", id), " "])],
        ["Labels", task.labels?.join(", ")],
        ["Priority", task.priority],
        ["Time limit", task.time_limit_ms && span(task.time_limit_ms)],
        ["Created", moment(task.created_at)],
        ["Not before", task.state === "waiting" ? moment(task.run_at) : null],
        ["Deadline", task.deadline && moment(task.deadline)],
        ["Finished", task.finished_at && moment(task.finished_at)],
        ["Last failure", valueBlock(task, "reason")],
        ["Payload", valueBlock(rawMembers(sourceOf(task)), "payload")],
        ["Progress", valueBlock(task, "progress")],
        ["Result", valueBlock(task, "result")],
    ]);

/** @param {Record<string, string>} step */
const historyRow = ({ cause, time, to, worker }) =>
    h(
        "tr",
        h("th", { scope: "row" }, events[cause] ?? words(cause)),
        [moment(time, { exact: true }), badge(to), worker].map((cell) => h("td", cell)),
    );

/** @param {Awaited<ReturnType<typeof load>>} data */
function draw({ task, history, mayChange }) {
    if (!task) return h("p.empty", "This is not a task ID. An ID looks like t-123.");
    const rows = history.steps.map(historyRow);
    return [
        panel("details", "Details", mayChange && taskActions(task), summary(task)),
        panel(
            "history",
            "Attempt history",
            history.note && h("small", history.note),
            rows.length > 0 && wideTable("history", ["Event", "Seen by the node", "State", "Worker"], rows),
        ),
    ];
}

/** @param {string} id */
export default (id) => detailView(`Task ${id}`, "tasks", () => load(id), draw);
