// Bearer tokens. Users manage their own, and administrators all of them.

import { remove, session, tell } from "./api.js";
import { actionButton, field } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { moment } from "./words.js";

/** @param {Record<string, string>} values */
async function create(values) {
    const request = Object.fromEntries(Object.entries(values).filter(([, value]) => value));
    const { token } = await tell("POST", "/auth/tokens", request);
    return h("div", h("p", "Copy the token now. It is not shown again."), h("pre.secret", token));
}

const tokens = new List({
    path: "/auth/tokens",
    id: ({ id }) => id,
    empty: "No tokens.",
    columns: [
        ["Token ID", ({ id }) => h("code", id)],
        ["Name", ({ name }) => name || "–"],
        ["User", ({ user }) => user],
        ["Restricted to", ({ roles, prefix }) => [roles, prefix].flat().filter(Boolean).join(", ") || "–"],
        ["Created", (token) => moment(token.created_at)],
        ["Expires", (token) => (token.expires_at ? moment(token.expires_at) : "never")],
    ],
    create: () =>
        actionButton("Create token", {
            title: "New token",
            fields: [
                field("Name", "name"),
                field("User", "user", { placeholder: session.user }),
                field("Restrict to a prefix (optional)", "prefix", { placeholder: "kv:app/" }),
                field("TTL (empty for no expiry)", "ttl", { value: "1h" }),
            ],
            run: create,
        }),
    actions: ({ id, user }) =>
        actionButton("Revoke", {
            title: `Revoke token ${id} of ${user}?`,
            text: "Clients that use it lose access immediately.",
            isDestructive: true,
            run: () => remove("auth/tokens", id),
        }),
});

export default viewOf("Tokens", [tokens]);
