// Small elements that several views share.

import { h } from "./html.js";

const tones = {
    good: ["healthy", "completed", "enabled", "allow", "available"],
    info: ["leader", "claimed", "running"],
    warn: ["behind", "suspect", "candidate", "draining", "moving", "creating", "restoring", "degraded"],
    bad: ["dead", "failed", "deny", "unavailable"],
};

/** @type {(text: string, tone?: string) => Element} */
export const badge = (text, tone = Object.keys(tones).find((name) => tones[name].includes(text))) =>
    h(`span.badge.${tone ?? "plain"}`, text);

/**
 * A labelled number. With `onclick` it is a filter button.
 * @param {string} label
 * @param {string} value
 * @param {{note?: string, tone?: string | false, onclick?: () => void, isPressed?: boolean}} options
 */
export const tile = (label, value, { note, tone, onclick, isPressed } = {}) =>
    h(
        `${onclick ? "button" : "div"}.tile.${tone || "plain"}`,
        { "data-key": label, onclick, "aria-pressed": onclick && String(isPressed) },
        h("span", label),
        h("b", value),
        note && h("small", note),
    );

/** @type {(label: string, value: string, onchange: (text: string) => void) => Element} */
export const searchBox = (label, value, onchange) =>
    h("input", {
        type: "search",
        "data-key": label,
        "aria-label": label,
        placeholder: label,
        value,
        oninput({ target }) {
            clearTimeout(target.debounce);
            target.debounce = setTimeout(() => onchange(target.value), 200);
        },
    });

/** @type {(label: string, options: string[][], current: string, onchange: (value: string) => void) => Element} */
export const dropdown = (label, options, current, onchange) =>
    h(
        "select",
        { "data-key": label, "aria-label": label, onchange: ({ target }) => onchange(target.value) },
        options.map(([value, text]) =>
            h("option", { value, "data-key": value, selected: value === current }, text),
        ),
    );
