// Tasks by state and kind, with failures first.

import { ask, look, remove, route } from "./api.js";
import { textOf } from "./bytes.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { formatJSON } from "./json.js";
import { List, viewOf } from "./lists.js";
import { facts } from "./table.js";
import { badge, dropdown, tile } from "./widgets.js";
import { count, moment, words } from "./words.js";

const states = ["failed", "claimed", "ready", "waiting", "cancelled", "completed"];
const maxKinds = 1000;
/** For one page. A request scans at most 10,000 tasks, and may find none. */
const maxRequests = 20;

/** The list omits the reason, so it is read once for each failure. @param {Record<string, any>} task */
async function addFailure(task) {
    const known = tasks.answer?.items.find(
        (old) => old.id === task.id && old.finished_at === task.finished_at,
    );
    const details = known?.failure ? task : await look(route("tasks", task.id)).catch(() => task);
    task.failure = known?.failure || textOf(details, "reason")?.slice(0, 120) || words(task.cause);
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
    return { kinds, totals, items, next: index >= 0 && { index, cursor } };
}

/** @param {string} [text] */
const block = (text) =>
    text && h("pre", text.length > 8192 ? `${text.slice(0, 8192)}…` : (formatJSON(text) ?? text));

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
        ];
    },
    columns: [
        ["Task", ({ id }) => id],
        ["Kind", ({ kind }) => kind],
        ["State", ({ state }) => badge(state)],
        ["Attempts", (task) => `${task.attempts} of ${task.max_attempts}`],
        ["Worker", ({ worker }) => worker],
        ["Created", (task) => moment(task.created_at)],
        ["Failure", ({ failure }) => failure && h("div.long", failure)],
    ],
    async more({ id }) {
        const task = await look(route("tasks", id));
        return () =>
            facts([
                ["Cause", words(task.cause)],
                ["Reason", block(textOf(task, "reason"))],
                ["Payload", block(JSON.stringify(task.payload))],
                ["Depends on", task.after?.join(", ")],
                ["Labels", task.labels?.join(", ")],
                ["Deadline", task.deadline && moment(task.deadline)],
                ["Progress", block(textOf(task, "progress"))],
                ["Result", block(textOf(task, "result"))],
                ["Finished", task.finished_at && moment(task.finished_at)],
            ]);
    },
    permission: "write",
    resource: ({ kind }) => kind,
    actions: ({ id, kind, state }) =>
        state === "failed" || state === "cancelled"
            ? actionButton("Retry", {
                  title: `Retry task ${id} (${kind})?`,
                  text: "It runs again with the same ID and payload.",
                  run: () => ask(`${route("tasks", id)}/retry`, { method: "POST" }),
              })
            : state !== "completed" &&
              actionButton("Cancel", {
                  title: `Cancel task ${id} (${kind})?`,
                  text: "Tasks that depend on it fail.",
                  submitLabel: "Cancel task",
                  isDestructive: true,
                  run: () => remove("tasks", id),
              }),
});

export default viewOf("Tasks", [tasks], { isNamespaced: true });
