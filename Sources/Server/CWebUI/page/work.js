// Work: what is to be done, who does it, and what came of it.

import { look } from "./api.js";
import { textOf } from "./bytes.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { facts, smallTable } from "./table.js";
import { count, moment, span, words } from "./words.js";

const json = (value) =>
    value === undefined || value === null ? null : h("code", JSON.stringify(value).slice(0, 2000));
const at = (kind, name, parameters) => look(`/${kind}/${encodeURIComponent(name)}`, parameters);

const queues = new List({
    kind: "queues",
    title: "Queues",
    id: (queue) => queue.name,
    hint: "curl $P/queues/mail -d hello",
    columns: [
        ["Queue", (queue) => queue.name],
        ["Ready", (queue) => count(queue.ready)],
        ["In flight", (queue) => count(queue.in_flight)],
        ["Delayed", (queue) => count(queue.delayed)],
        ["Dead letters", (queue) => count(queue.dead)],
    ],
    async more({ name }) {
        const [queue, next] = await Promise.all([
            at("queues", name),
            look(`/queues/${encodeURIComponent(name)}/peek`, { limit: 10 }),
        ]);
        return () => [
            facts([
                ["Order", queue.order],
                ["Visibility timeout", span(queue.visibility_ms)],
                ["Oldest", queue.oldest_age_ms === undefined ? null : span(queue.oldest_age_ms)],
            ]),
            smallTable(
                ["Next", "Body", "Attempts", "Enqueued"],
                next.items,
                (message) => [
                    message.id,
                    String(textOf(message, "body")).slice(0, 300),
                    message.attempt,
                    moment(message.enqueued_at),
                ],
                "No message is ready.",
            ),
        ];
    },
});

const states = ["waiting", "ready", "claimed", "completed", "failed", "cancelled"];

const tasks = new List({
    kind: "tasks",
    title: "Tasks",
    id: (task) => task.id,
    hint: `curl $P/tasks --json '{"kind":"thumb"}'`,
    columns: [
        ["Task", (task) => task.id],
        ["Kind", (task) => task.kind],
        ["State", (task) => task.state],
        ["Worker", (task) => task.worker ?? ""],
        ["Attempts", (task) => `${task.attempts} of ${task.max_attempts}`],
        ["Created", (task) => moment(task.created_at)],
    ],
    filter(redraw) {
        return h(
            "label",
            "Show ",
            h(
                "select",
                {
                    id: "task-state",
                    onchange: async ({ target }) => {
                        this.parameters = { state: target.value };
                        this.cursors = [undefined];
                        await this.load();
                        redraw();
                    },
                },
                h("option", { value: "" }, "all"),
                states.map((state) => h("option", { value: state }, state)),
            ),
        );
    },
    async more({ id }) {
        const task = await at("tasks", id);
        return () =>
            facts([
                ["Payload", json(task.payload)],
                ["Depends on", task.after?.join(", ")],
                ["Labels", task.labels?.join(", ")],
                ["Deadline", task.deadline && moment(task.deadline)],
                ["Progress", textOf(task, "progress")],
                ["Result", textOf(task, "result")],
                ["Cause", task.cause && words(task.cause)],
                ["Reason", textOf(task, "reason")],
                ["Finished", task.finished_at && moment(task.finished_at)],
            ]);
    },
});

const jobs = new List({
    kind: "jobs",
    title: "Jobs",
    id: (job) => job.id,
    hint: `curl $P/jobs --json '{"split":{"range":[0,1000],"size":100},"combine":"sum"}'`,
    columns: [
        ["Job", (job) => job.id],
        ["State", (job) => job.state],
        ["Parts done", (job) => `${count(job.done)} of ${count(job.of)}`],
        ["In progress", (job) => count(job.claimed)],
        ["Combined by", (job) => job.combine],
        ["Created", (job) => moment(job.created_at)],
    ],
    async more({ id }) {
        const job = await at("jobs", id);
        return () =>
            facts([
                ["Result", json(job.result)],
                ["Partial result", json(job.partial)],
                ["Quorum", `${count(job.quorum)} parts`],
                ["Reason", textOf(job, "reason")],
                ["Finished", job.finished_at && moment(job.finished_at)],
            ]);
    },
});

const schedules = new List({
    kind: "schedules",
    title: "Schedules",
    id: (schedule) => schedule.schedule,
    hint: `curl -X PUT $P/schedules/nightly --json '{"cron":"0 3 * * *","task":{"kind":"backup"}}'`,
    columns: [
        ["Schedule", (schedule) => schedule.schedule],
        ["Cron", (schedule) => schedule.cron],
        ["Next run", (schedule) => moment(schedule.next)],
        ["Task kind", (schedule) => schedule.task.kind],
        ["Skipped", (schedule) => count(schedule.skipped)],
    ],
});

const groups = new List({
    kind: "groups",
    title: "Groups",
    id: (group) => group.name,
    hint: 'curl -X PUT "$P/groups/shards?partitions=8"',
    columns: [
        ["Group", (group) => group.name],
        ["Partitions", (group) => count(group.partitions)],
        ["Generation", (group) => group.generation],
        ["State", (group) => (group.settled ? "settled" : `${count(group.moving)} partitions moving`)],
    ],
    async more({ name }) {
        const group = await at("groups", name);
        return () =>
            smallTable(
                ["Member", "Partitions", "Revoking", "Generation"],
                group.members,
                (member) => [
                    member.worker,
                    ranges(member.partitions),
                    ranges(member.revoking),
                    member.generation,
                ],
                "No members have joined.",
            );
    },
});

/// Numbers in order, as in 0–3, 7.
function ranges(numbers) {
    const parts = [];
    for (const number of numbers) {
        const last = parts.at(-1);
        if (last && last[1] === number - 1) last[1] = number;
        else parts.push([number, number]);
    }
    return parts.map(([from, to]) => (from === to ? from : `${from}–${to}`)).join(", ") || "none";
}

const workers = new List({
    kind: "workers",
    title: "Workers",
    id: (worker) => worker.worker,
    hint: 'curl -X PUT "$P/workers/w1?ttl=60s&capacity=4"',
    columns: [
        ["Worker", (worker) => worker.worker],
        ["Tasks", (worker) => `${count(worker.claims)} of ${count(worker.capacity)}`],
        ["Labels", (worker) => (worker.labels ?? []).join(", ")],
        ["Since", (worker) => moment(worker.registered_at)],
    ],
});

export default viewOf("Work", [queues, tasks, jobs, schedules, groups, workers], { isNamespaced: true });
