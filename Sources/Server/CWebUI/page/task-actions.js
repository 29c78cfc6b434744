// Buttons that retry and cancel tasks.

import { ask, path, remove, route } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { count } from "./words.js";

const periods = [
    ["", "at any time"],
    [1, "in the last hour"],
    [12, "in the last 12 hours"],
    [24, "in the last 24 hours"],
];

/** @param {{id: string, kind: string, state: string}} task */
export const taskActions = ({ id, kind, state }) =>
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
          });

/** @type {(kind?: string, since?: string) => Promise<Element>} */
async function retryFailed(kind, since) {
    let [retried, skipped, cursor] = [0, 0, null];
    try {
        do {
            const page = await ask(path("/tasks/retry", { kind, since, cursor }), { method: "POST" });
            retried += page.retried;
            skipped += page.skipped;
            cursor = page.next;
        } while (cursor);
    } catch (error) {
        if (retried > 0) error.message = `Stopped after ${count(retried)} tasks: ${error.message}`;
        throw error;
    }
    return h(
        "p",
        `Tasks retried: ${count(retried)}.`,
        skipped > 0 && ` Skipped because a dependency has failed or is gone: ${count(skipped)}.`,
    );
}

/** @param {string} [kind] */
export function bulkRetryButton(kind) {
    const options = periods.map(([value, text]) => h("option", { value }, text));
    return actionButton("Retry all failed", {
        title: `Retry the failed tasks of ${kind ? `kind ${kind}` : "all kinds"}?`,
        text: "They run again with the same IDs and payloads.",
        submitLabel: "Retry",
        fields: [h("label", "Tasks that failed", h("select", { name: "hours" }, options))],
        run: ({ hours }) => retryFailed(kind, hours && new Date(Date.now() - hours * 3600_000).toISOString()),
    });
}
