// Users, their roles and their passwords.

import { ask, create, remove, route, session, update } from "./api.js";
import { actionButton, field, splitList } from "./dialog.js";
import { List, viewOf } from "./lists.js";
import { badge } from "./widgets.js";
import { moment } from "./words.js";

/** @param {{name: string, roles: string[]}} [user] */
const editor = (user) => ({
    title: user ? `Edit user ${user.name}` : "New user",
    fields: [
        !user && field("Name", "name", { required: true }),
        field("Roles, separated by commas", "roles", { value: user?.roles.join(", ") }),
        field("New password (optional)", "password", { type: "password", autocomplete: "new-password" }),
    ],
    async run({ name = user.name, roles, password }) {
        const target = route("auth/users", name);
        // Sending unchanged roles could undo another administrator's revocation.
        const edited = roles === user?.roles.join(", ") ? undefined : splitList(roles);
        const changes = { roles: edited, password: password || undefined };
        await (user ? update(target, user, changes) : create(target, changes));
    },
});

/** @param {{name: string, suspended_at?: string}} user */
function suspension({ name, suspended_at }) {
    const post = (verb) => ask(`${route("auth/users", name)}/${verb}`, { method: "POST" });
    return suspended_at
        ? actionButton("Resume", {
              title: `Resume user ${name}?`,
              text: "The user can log in again, and its other credentials and its schedules work again.",
              run: () => post("resume"),
          })
        : actionButton("Suspend", {
              title: `Suspend user ${name}?`,
              text: "Its credentials, streams and schedules stop, and it cannot log in until it is resumed.",
              isDestructive: true,
              run: () => post("suspend"),
          });
}

const users = new List({
    kind: "auth",
    path: "/auth/users",
    hint: "parley auth bootstrap",
    filter: () => ["Authentication", session.isForUsers ? badge("enabled") : badge("disabled", "warn")],
    columns: [
        ["User", ({ name, suspended_at }) => (suspended_at ? [name, " ", badge("suspended", "warn")] : name)],
        ["Roles", ({ roles }) => roles.map((role) => badge(role, "plain"))],
        ["Password", (user) => (user.has_password ? "set" : "none")],
        ["Token lifetime", (user) => user.max_token_ttl ?? "unlimited"],
        ["Created", (user) => moment(user.created_at)],
    ],
    permission: "admin",
    create: () => actionButton("Create user", editor()),
    actions: (user) => [
        actionButton("Edit", { ...editor(user), submitLabel: "Save" }),
        suspension(user),
        actionButton("Delete", {
            title: `Delete user ${user.name}?`,
            text: "The user's tokens are revoked.",
            isDestructive: true,
            run: () => remove("auth/users", user.name),
        }),
    ],
});

export default viewOf("Users", [users]);
