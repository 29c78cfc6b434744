// Roles and their grants.

import { create, remove, route, update } from "./api.js";
import { actionButton, field } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { badge } from "./widgets.js";

/** @typedef {{resource: string, actions: string[], deny?: boolean}} Grant */

const example = "allow read,write=kv:app/*";

/** @param {Grant} grant */
const effect = ({ deny }) => (deny ? "deny" : "allow");

/** Quotes a resource with white space, so that editing preserves it. @param {Grant} grant */
const rule = ({ actions, resource }) =>
    `${actions}=${/\s/.test(resource) ? JSON.stringify(resource) : resource}`;

/** @type {(line: string) => Grant} */
function parseGrant(line) {
    const [, verb, actions, resource] = /^(allow|deny) +([a-z,]+)=(".*"|\S+)$/s.exec(line.trim()) ?? [];
    if (!verb) throw new Error(`"${line}" is not a grant such as "${example}".`);
    return {
        resource: resource.startsWith('"') ? JSON.parse(resource) : resource,
        actions: actions.split(","),
        deny: verb === "deny",
    };
}

/** @param {{name: string, grants: Grant[]}} [role] */
function editor(role) {
    const lines = role?.grants.map((grant) => `${effect(grant)} ${rule(grant)}\n`);
    return {
        title: role ? `Edit role ${role.name}` : "New role",
        fields: [
            !role && field("Name", "name", { required: true }),
            h(
                "label",
                "Grants, one per line",
                h("textarea", { name: "text", rows: 6, placeholder: example }, lines),
            ),
        ],
        async run({ name = role.name, text }) {
            const grants = text
                .split("\n")
                .filter((line) => line.trim())
                .map(parseGrant);
            const target = route("auth/roles", name);
            await (role ? update(target, role, { grants }) : create(target, { grants }));
        },
    };
}

const roles = new List({
    kind: "auth",
    path: "/auth/roles",
    empty: "Only the built-in role admin exists.",
    columns: [
        ["Role", ({ name }) => name],
        [
            "Grants",
            ({ grants }) =>
                grants.map((grant) => h("div.long", badge(effect(grant)), h("code", rule(grant)))),
        ],
    ],
    permission: "admin",
    create: () => actionButton("Create role", editor()),
    actions: (role) => [
        actionButton("Edit", { ...editor(role), submitLabel: "Save" }),
        actionButton("Delete", {
            title: `Delete role ${role.name}?`,
            text: "Its grants and denials no longer apply to any user.",
            isDestructive: true,
            run: () => remove("auth/roles", role.name),
        }),
    ],
});

export default viewOf("Roles", [roles]);
