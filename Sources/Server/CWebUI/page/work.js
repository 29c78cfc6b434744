// Work: what is to be done, who does it, and what came of it.

import { look, remove, sourceOf } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { rawMembers } from "./json.js";
import { List, viewOf } from "./lists.js";
import { facts, smallTable } from "./table.js";
import { valueBlock } from "./values.js";
import { badge } from "./widgets.js";
import { count, moment } from "./words.js";

const at = (kind, name, parameters) => look(`/${kind}/${encodeURIComponent(name)}`, parameters);

const jobs = new List({
    kind: "jobs",
    title: "Jobs",
    id: (job) => job.id,
    hint: `curl $P/jobs --json '{"split":{"range":[0,1000],"size":100},"combine":"sum"}'`,
    columns: [
        ["Job", (job) => job.id],
        ["State", (job) => badge(job.state)],
        ["Parts done", (job) => `${count(job.done)} of ${count(job.of)}`],
        ["In progress", (job) => count(job.claimed)],
        ["Combined by", (job) => job.combine],
        ["Created", (job) => moment(job.created_at)],
    ],
    permission: "write",
    actions: ({ id, state }) =>
        state === "running" &&
        actionButton("Cancel job", {
            title: `Cancel job ${id}?`,
            isDestructive: true,
            run: () => remove("jobs", id),
        }),
    async more({ id }) {
        const job = await at("jobs", id);
        const raw = rawMembers(sourceOf(job));
        const json = (name) => (job[name] === null ? null : valueBlock(raw, name));
        return () =>
            facts([
                ["Result", json("result")],
                ["Partial result", json("partial")],
                ["Quorum", `${count(job.quorum)} parts`],
                ["Reason", valueBlock(job, "reason")],
                ["Finished", job.finished_at && moment(job.finished_at)],
            ]);
    },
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

export default viewOf("Jobs and workers", [jobs, groups, workers], { isNamespaced: true });
