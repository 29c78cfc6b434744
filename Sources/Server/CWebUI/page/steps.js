// A list of steps, each with its cause.

import { h } from "./html.js";
import { moment, words } from "./words.js";

/// Lists steps, the newest first. `choose` is told the id of one whose time was clicked.
export function stepList(steps, choose) {
    return h(
        "ol.steps",
        { tabindex: 0, "aria-label": "Transitions, newest first" },
        steps.toReversed().map((step) => {
            const time = moment(step.time, { exact: true });
            const change = step.from === step.to ? words(step.to) : `${words(step.from)} → ${words(step.to)}`;
            return h(
                "li",
                { "data-key": step.id, class: `${step.algorithm} ${step.to}` },
                choose
                    ? h(
                          "button.time",
                          { onclick: () => choose(step.id), title: "Show the cluster at this time" },
                          time,
                      )
                    : h("span.time", time),
                h(
                    "span",
                    h("b", `${who(step)} `),
                    change,
                    step.term !== undefined && `, term ${step.term}`,
                    h("small", step.reason),
                ),
            );
        }),
    );
}

/// Whose step it is: several may want one lock, or work at one group.
export const who = (step) =>
    [step.subject, step.owner ?? (step.algorithm === "group" ? step.worker : null)].filter(Boolean).join(" ");
