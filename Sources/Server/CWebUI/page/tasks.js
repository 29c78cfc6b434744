// Tasks by state and kind, with failures first.

import { look, may, route } from "./api.js";
import { textOf } from "./bytes.js";
import { detailLink } from "./detail.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { bulkRetryButton, taskActions } from "./task-actions.js";
import { badge, dropdown, tile } from "./widgets.js";
import { count, moment, words } from "./words.js";

const states = ["failed", "claimed", "ready", "waiting", "cancelled", "completed"];
const maxKinds = 1000;
/** For one page. A request scans at most 10,000 tasks, and may find none. */
const maxRequests = 20;

/** Python names the cause at the end of a traceback, and most others at its start. @param {string} reason */
function summarize(reason) {
    const lines = reason.trim().split("\n");
    const shorten = (line) => (line.length > 200 ? `${line.slice(0, 100)} … ${line.slice(-100)}` : line);
    if (lines.length <= 2) return lines.map(shorten).join("\n");
    const cause = lines.slice(1).findLast((line) => /^\S/.test(line)) ?? "";
    return `${shorten(lines[0])} …\n${shorten(cause)}`;
}

/** The list omits the reason, so it is read once for each failure. @param {Record<string, any>} task */
async function addFailure(task) {
    const known = tasks.answer?.items.find(
        (old) => old.id === task.id && old.finished_at === task.finished_at,
    );
    const details = known?.failure ? task : await look(route("tasks", task.id)).catch(() => task);
    task.failure = known?.failure || summarize(textOf(details, "reason") ?? "") || words(task.cause);
}

/** The server lists tasks by age, so each state is read in turn. @param {{index?: number, cursor?: string}} start */
async function fetchPage({ index = 0, cursor } = {}) {
    const { state, kind } = tasks.parameters;
    const kinds = await look("/tasks/counts", { limit: maxKinds });
    const selected = kinds.items.filter((row) => !kind || row.kind === kind);
    const totals = states.map((name) => selected.reduce((sum, row) => sum + row[name], 0));
    const nextState = (from) =>
        states.findIndex(
            (name, at) => at >= from && (!state || name === state) && (totals[at] > 0 || kinds.next),
        );
    if (!cursor) index = nextState(index);
    const items = [];
    for (let requests = 0; index >= 0 && items.length < tasks.limit && requests < maxRequests; requests++) {
        const page = await look("/tasks", {
            state: states[index],
            kind,
            cursor,
            limit: tasks.limit - items.length,
        });
        // A task can change its state between two requests.
        items.push(...page.items.filter(({ id }) => !items.some((task) => task.id === id)));
        cursor = page.next;
        if (!cursor) index = nextState(index + 1);
    }
    await Promise.all(items.filter((task) => task.state === "failed").map(addFailure));
    const hasFailures = totals[states.indexOf("failed")] > 0 || kinds.next;
    const mayRetry = hasFailures && (await may("write", kind ? `tasks:${kind}` : "tasks"));
    return { kinds, totals, items, mayRetry, next: index >= 0 && { index, cursor } };
}

/** @param {SubmitEvent} event */
function openTask(event) {
    event.preventDefault();
    const id = event.target.elements.task.value.trim().toLowerCase();
    location.hash = `#tasks/${encodeURIComponent(/^\d+$/.test(id) ? `t-${id}` : id)}`;
}

/** Apart from the list, because it also serves users who may read only some kinds. */
const search = {
    load() {},
    draw: () =>
        h(
            "form.bar",
            { role: "search", onsubmit: openTask },
            h("input", {
                name: "task",
                "aria-label": "Task ID",
                placeholder: "Task ID, as in t-123",
                required: true,
            }),
            h("button", "Find"),
        ),
};

const tasks = new List({
    kind: "tasks",
    id: ({ id }) => id,
    hint: `curl $P/tasks --json '{"kind":"thumb"}'`,
    fetch: fetchPage,
    tiles: ({ totals }, { state }, update) =>
        states.map((name, index) =>
            tile(name[0].toUpperCase() + name.slice(1), count(totals[index]), {
                tone: name === "failed" && totals[index] > 0 && "bad",
                isPressed: name === state,
                onclick: () => update({ state: name === state ? "" : name }),
            }),
        ),
    filter({ kind }, update) {
        const { items, next } = this.answer.kinds;
        const options = new Map([
            [kind ?? "", kind],
            ["", "All kinds"],
        ]);
        for (const row of items)
            if (row.kind) options.set(row.kind, row.kind + (row.failed ? ` (${row.failed} failed)` : ""));
        return [
            dropdown("Kind", [...options].sort(), kind, (kind) => update({ kind })),
            next && h("small", `Counts cover the first ${maxKinds} kinds.`),
            this.answer.mayRetry && bulkRetryButton(kind),
        ];
    },
    columns: [
        ["Task", ({ id }) => detailLink("tasks", id)],
        ["Kind", ({ kind }) => kind && h("div.long", kind)],
        ["State", ({ state }) => badge(state)],
        ["Attempts", (task) => `${task.attempts} of ${task.max_attempts}`],
        ["Worker", ({ worker }) => worker && h("div.long", worker)],
        ["Created", (task) => h("div.long", moment(task.created_at))],
        ["Failure", ({ failure }) => failure && h("div.long.failure", failure)],
    ],
    permission: "write",
    resource: ({ kind }) => kind,
    actions: taskActions,
});

export default viewOf("Tasks", [search, tasks], { isNamespaced: true });
