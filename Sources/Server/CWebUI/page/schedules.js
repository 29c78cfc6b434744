// The list of schedules, whose cells and buttons a schedule's own page shares.

import { ask, route } from "./api.js";
import { detailLink } from "./detail.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { badge } from "./widgets.js";
import { count, moment } from "./words.js";

/** @param {string} text */
const note = (text) => h("div", h("small", text));

/**
 * The time on the clock that the cron expression refers to.
 * @type {(time: string, timeZone: string) => string}
 */
function inZone(time, timeZone) {
    try {
        // Swedish dates have the order of ISO 8601.
        return `${new Date(time).toLocaleString("sv", { timeZone })} ${timeZone}`;
    } catch {
        // The browser's list of zones can be older than the node's.
        return moment(time);
    }
}

/** @param {{next: string, time_zone?: string, paused?: boolean}} schedule */
function nextRun({ next, time_zone = "UTC", paused }) {
    if (paused) return badge("paused", "warn");
    const [there, here] = [inZone(next, time_zone), moment(next)];
    return h("div.long", there, !there.endsWith(here) && note(here));
}

/** @type {[string, (schedule: Record<string, any>) => unknown][]} */
export const scheduleFacts = [
    ["Cron", ({ cron, time_zone = "UTC" }) => [h("code", cron), note(time_zone)]],
    ["Next run", nextRun],
    ["Last run", ({ last }) => last && h("div.long", detailLink("tasks", last.task), note(moment(last.at)))],
    ["Task kind", ({ task }) => h("div.long", task.kind)],
    ["Skipped", ({ skipped }) => count(skipped)],
];

/** @param {{schedule: string, paused?: boolean}} schedule */
export function scheduleActions({ schedule: name, paused }) {
    const post = (verb) => ask(`${route("schedules", name)}/${verb}`, { method: "POST" });
    return [
        paused
            ? actionButton("Resume", {
                  title: `Resume schedule ${name}?`,
                  text: "The runs that it missed are not made up.",
                  run: () => post("resume"),
              })
            : actionButton("Pause", {
                  title: `Pause schedule ${name}?`,
                  text: "It adds no tasks until it is resumed. Tasks that it has added still run.",
                  run: () => post("pause"),
              }),
        actionButton("Trigger", {
            title: `Trigger schedule ${name}?`,
            text: "Its task is added now.",
            run: async () => h("p", "Added task ", detailLink("tasks", (await post("trigger")).id), "."),
        }),
    ];
}

const schedules = new List({
    kind: "schedules",
    id: ({ schedule }) => schedule,
    hint: `curl -X PUT $P/schedules/nightly --json '{"cron":"0 3 * * *","task":{"kind":"backup"}}'`,
    columns: [
        ["Schedule", ({ schedule }) => h("div.long", detailLink("schedules", schedule))],
        ...scheduleFacts,
    ],
    permission: "write",
    resource: ({ schedule }) => schedule,
    actions: scheduleActions,
});

export default viewOf("Schedules", [schedules], { isNamespaced: true });
