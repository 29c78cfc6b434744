// The page of one schedule, with its recent runs.

import { look, may, route, sourceOf } from "./api.js";
import { detailLink, detailView, panel } from "./detail.js";
import { h } from "./html.js";
import { rawMembers } from "./json.js";
import { scheduleActions, scheduleFacts } from "./schedules.js";
import { facts, wideTable } from "./table.js";
import { valueBlock } from "./values.js";
import { badge } from "./widgets.js";
import { moment, span } from "./words.js";

const maxRuns = 20;
const pageSize = 500;
const maxRequests = 20;

/**
 * Returns the newest tasks of a kind, because a task does not name its schedule. The server lists the oldest
 * first, so `starts` remembers for each kind the cursor before which no task is needed again.
 * @type {(kind: string, starts: Map<string, string>) => Promise<{tasks: object[], note: string}>}
 */
async function loadRuns(kind, starts) {
    if (!(await may("read", `tasks:${kind}`))) {
        return { tasks: [], note: `Permission denied: you need read permission on "tasks:${kind}".` };
    }
    let cursor = starts.get(kind);
    let newest = [];
    let requests = 0;
    do {
        const { items, next } = await look("/tasks", { kind, cursor, limit: pageSize });
        // An empty kind is sent as no filter.
        const runs = items.filter((task) => task.kind === kind);
        newest = [...newest, ...runs.map((task) => ({ ...task, cursor }))].slice(-maxRuns);
        starts.set(kind, newest.length > 0 ? newest[0].cursor : cursor);
        cursor = next;
    } while (cursor && ++requests < maxRequests);
    const note = cursor
        ? "There are too many tasks to scan at once, so newer runs may be missing."
        : "Retained tasks of this kind, including those added in other ways.";
    return { tasks: newest.reverse(), note };
}

/** @param {Record<string, any>} task */
function runRow({ id, state, attempts, max_attempts, created_at, finished_at }) {
    const cells = [badge(state), `${attempts} of ${max_attempts}`, moment(created_at), moment(finished_at)];
    return h(
        "tr",
        h("th", { scope: "row" }, detailLink("tasks", id)),
        cells.map((cell) => h("td", cell)),
    );
}

/** @param {Record<string, any>} data */
function draw({ schedule, runs, mayChange }) {
    const { task, overlap } = schedule;
    const summary = facts([
        ...scheduleFacts.map(([name, value]) => [name, value(schedule)]),
        ["Overlap", overlap],
        ["Attempts", `up to ${task.max_attempts}`],
        ["Time limit", task.time_limit_ms && span(task.time_limit_ms)],
        ["Labels", task.labels?.join(", ")],
        ["Payload", valueBlock(rawMembers(rawMembers(sourceOf(schedule)).task), "payload")],
    ]);
    const headings = ["Task", "State", "Attempts", "Created", "Finished"];
    return [
        panel("details", "Details", mayChange && h("div.bar", scheduleActions(schedule)), summary),
        panel(
            "runs",
            "Recent runs",
            h("small", runs.note),
            runs.tasks.length > 0
                ? wideTable("runs", headings, runs.tasks.map(runRow))
                : h("p.empty", "No runs to show."),
        ),
    ];
}

/** @param {string} name */
export default function scheduleView(name) {
    const starts = new Map();
    async function load() {
        const schedule = await look(route("schedules", name));
        const runs = await loadRuns(schedule.task.kind, starts);
        return { schedule, runs, mayChange: await may("write", `schedules:${name}`) };
    }
    return detailView(`Schedule ${name}`, "schedules", load, draw);
}
