// Buttons that change the cluster, each after confirmation in a modal dialog.

import { session } from "./api.js";
import { h } from "./html.js";

/**
 * @typedef {object} Action
 * @property {string} title
 * @property {string} [text] the consequences
 * @property {string} [submitLabel]
 * @property {Element[]} [fields]
 * @property {boolean} [isDestructive]
 * @property {string} [confirmName] must be typed to proceed
 * @property {(values: Record<string, string>) => Promise<unknown>} run an element in its result is displayed
 */

/** @type {(label: string, action: Action) => Element} */
export const actionButton = (label, action) =>
    h(
        action.isDestructive ? "button.danger" : "button",
        { onclick: () => openDialog(action.submitLabel ?? label, action) },
        label,
    );

/** @type {(label: string, name: string, attributes?: object) => Element} */
export const field = (label, name, attributes) =>
    h("label", label, h("input", { name, autocomplete: "off", autocapitalize: "none", ...attributes }));

/** @param {string} text */
export const splitList = (text) => text.split(/[\s,]+/).filter(Boolean);

/** @type {(label: string, action: Action) => void} */
function openDialog(label, { title, text, fields = [], isDestructive, confirmName, run }) {
    const heading = h("h2", { id: "dialog-title" }, title);
    const problem = h("p.problem", { role: "alert" });
    const submit = h(isDestructive ? "button.main.danger" : "button.main", label);
    const dismiss = h("button", { type: "button", onclick: () => dialog.close() }, "Close");
    async function onsubmit(event) {
        event.preventDefault();
        const values = Object.fromEntries(new FormData(form));
        submit.disabled = dismiss.disabled = true;
        try {
            if (values.confirm !== confirmName) throw new Error("The name does not match.");
            const result = await run(values);
            if (result instanceof Element) form.replaceChildren(heading, result, h("div.bar", dismiss));
            else dialog.close();
            session.changedAt = performance.now();
            dispatchEvent(new Event("clusterchange"));
        } catch (error) {
            problem.textContent = error.message;
            if (error.code === "no_answer") problem.append(" The change may have been applied.");
        }
        submit.disabled = dismiss.disabled = false;
    }
    const form = h(
        "form",
        { onsubmit },
        heading,
        text && h("p", text),
        fields.map((element) => element && element.cloneNode(true)),
        confirmName && field(`Type "${confirmName}" to confirm`, "confirm"),
        problem,
        h("div.bar", dismiss, submit),
    );
    const dialog = h("dialog", { "aria-labelledby": "dialog-title", onclose: () => dialog.remove() }, form);
    dialog.oncancel = () => !submit.disabled;
    document.body.append(dialog);
    dialog.showModal();
}
