// Requests to the node that the page came from, by whoever is signed in.

import { baseURL, isInNamespace, isValidSelection, selected } from "./scope.js";

const tokenName = "parley-token";
const maxUpdateAttempts = 3;
const allowances = new Map();
const sources = new WeakMap();

/// The node refused a request, or did not answer (code "no_answer").
export class Refusal extends Error {
    constructor(problem, status) {
        super(problem.detail ?? problem.title ?? "The node rejected the request.");
        this.problem = problem;
        this.code = problem.code;
        this.status = status;
    }
}

export const session = {
    get token() {
        return sessionStorage.getItem(tokenName);
    },
    set token(token) {
        if (token) sessionStorage.setItem(tokenName, token);
        else sessionStorage.removeItem(tokenName);
        allowances.clear();
    },
    /// Told when the node wants to know who asks.
    onunknown: () => {},
    /// A revision that reads have to show, so that everybody sees what he has written, and what kept him from
    /// it.
    least: undefined,
    /// When a dialog or a conflict last showed a change. Reads are then briefly linearizable.
    changedAt: -Infinity,
    /// Whether users count here, and who is signed in.
    isForUsers: false,
    user: null,
    /// The kinds of things that whoever is signed in may see all of; null: everything.
    visible: null,
    /// The namespaces that the user administers.
    owned: [],
    sees(kind) {
        return !kind || !this.visible || this.visible.has(kind);
    },
};

/// The kinds of things that the page shows, but for keys, of which everybody sees his own.
const kinds = [
    "cluster",
    "auth",
    "leases",
    "locks",
    "elections",
    "semaphores",
    "barriers",
    "queues",
    "topics",
    "tasks",
    "workers",
    "schedules",
    "jobs",
    "groups",
    "services",
    "participants",
    "events",
];

/// Finds out who is signed in and what he may see, so that nothing else is asked for.
export async function meet() {
    const who = await ask("/auth/whoami");
    session.isForUsers = who.enabled;
    session.user = who.user;
    session.owned = who.namespaces ?? [];
    const isSeen = who.enabled
        ? await Promise.all(kinds.map((kind) => may(kind === "events" ? "watch" : "read", kind)))
        : [];
    session.visible = who.enabled ? new Set(kinds.filter((_, place) => isSeen[place])) : null;
}

/// Whoever does not answer within this time is taken for gone, as a node that was paused.
const soon = () => AbortSignal.timeout(10_000);

/// Sends a request and gives the answer as it is; refusals are thrown.
export async function send(path, { method = "GET", headers = {}, body, signal = soon() } = {}) {
    if (isInNamespace(path) && !isValidSelection) {
        throw new Refusal({ code: "bad_request", detail: `"${selected}" is not a namespace name.` }, 400);
    }
    // A browser resolves dot segments, so the request would reach another resource.
    if (/\/(\.|%2e){1,2}(\/|$)/i.test(path.split("?")[0])) {
        throw new Refusal({ code: "bad_request", detail: 'A browser cannot address "." or "..".' }, 400);
    }
    const fields = { Accept: "application/json", ...headers };
    if (session.token) fields.Authorization = `Bearer ${session.token}`;
    let response;
    try {
        response = await fetch(baseURL(path) + path, {
            method,
            body,
            signal,
            headers: fields,
            cache: "no-store",
            redirect: "error",
            // Over TLS the browser may have a certificate that says who asks. In plain text there is none,
            // and without credentials the browser does not ask for a password itself.
            credentials: location.protocol === "https:" ? "same-origin" : "omit",
        });
    } catch (error) {
        if (error.name === "AbortError") throw error;
        throw new Refusal({ code: "no_answer", detail: "This node is not responding." }, 0);
    }
    if (response.ok) return response;
    const problem = await response.json().catch(() => ({ detail: `HTTP status ${response.status}.` }));
    // A proxy responds in place of a node that is down.
    if (response.status >= 502) problem.code ??= "no_answer";
    if (response.status === 401) session.onunknown(problem);
    if (response.status === 412 && !isInNamespace(path)) session.least = problem.current_revision;
    if (problem.code === "txn_failed") session.changedAt = performance.now();
    // The cluster has begun anew meanwhile.
    if (problem.code === "future_revision") session.least = undefined;
    throw new Refusal(problem, response.status);
}

/// Sends a request and gives the JSON that is answered.
export async function ask(path, options) {
    const response = await send(path, options);
    const text = response.status === 204 ? "null" : await response.text();
    const answer = JSON.parse(text);
    if (answer instanceof Object) sources.set(answer, text);
    if (options?.method && answer?.revision && !isInNamespace(path)) session.least = answer.revision;
    return answer;
}

/// The text of a response that `ask` has parsed. Users' JSON is taken from it: parsing rounds numbers.
export const sourceOf = (answer) => sources.get(answer);

/// Sends a JSON document.
export const tell = (method, path, document, headers) =>
    ask(path, {
        method,
        headers: { "Content-Type": "application/json", ...headers },
        body: JSON.stringify(document ?? {}),
    });

/// The path of a named resource, as in route("auth/users", name).
export const route = (collection, name) => `/${collection}/${encodeURIComponent(name)}`;

export const remove = (collection, name) => ask(route(collection, name), { method: "DELETE" });

/// Creates a resource whose PUT would otherwise replace an existing one.
export async function create(path, document) {
    try {
        return await tell("PUT", path, document, { "If-None-Match": "*" });
    } catch (refusal) {
        throw refusal.status === 412 ? new Refusal({ detail: "This name is already in use." }, 409) : refusal;
    }
}

/// Changes a resource, unless another client has changed one of the same fields since `shown` was loaded.
export async function update(path, shown, changes) {
    for (let attempt = 1; ; attempt++) {
        const response = await send(path);
        const current = await response.json();
        const conflict = Object.keys(changes).find(
            (name) => changes[name] && JSON.stringify(current[name]) !== JSON.stringify(shown[name]),
        );
        if (conflict) {
            throw new Refusal({ detail: `The ${conflict} have changed meanwhile. Reopen the form.` }, 412);
        }
        // A proxy that compresses marks the ETag as weak.
        const tag = response.headers.get("ETag")?.replace("W/", "");
        try {
            return await tell("PUT", path, changes, tag && { "If-Match": tag });
        } catch (refusal) {
            if (refusal.status !== 412 || attempt === maxUpdateAttempts) throw refusal;
        }
    }
}

/// A path with parameters. Those that are true stand without a value; those that are missing are left out.
export function path(base, parameters = {}) {
    const parts = Object.entries(parameters)
        .filter(([, value]) => value !== undefined && value !== null && value !== false && value !== "")
        .map(([name, value]) => (value === true ? name : `${name}=${encodeURIComponent(value)}`));
    return parts.length ? `${base}${base.includes("?") ? "&" : "?"}${parts.join("&")}` : base;
}

/// Reads this node's copy, which needs no majority and costs the others nothing.
/// Reads in a selected namespace are linearizable instead: this node may have no replica of it, and shards
/// have no common revision for `min_revision`.
export const look = (base, parameters) =>
    isInNamespace(base) || performance.now() - session.changedAt < 500
        ? ask(path(base, parameters))
        : ask(path(base, { consistency: "stale", min_revision: session.least, ...parameters }));

/// Whether whoever is signed in may do this, as in may("write", "kv:app/db").
export async function may(action, resource) {
    if (!session.isForUsers) return true;
    const name = `${action} ${resource}`;
    if (!allowances.has(name)) {
        const prefix = isInNamespace(resource) && isValidSelection ? `/ns/${selected}` : "";
        const answer = ask(path(`${prefix}/auth/check`, { action, resource })).then(({ allowed }) => allowed);
        allowances.set(name, answer);
        // No answer is not remembered, and a right may be given or taken away meanwhile.
        answer.catch(() => allowances.delete(name));
        setTimeout(() => allowances.delete(name), 30_000);
    }
    // If a namespace is missing or unavailable, the read reports that, rather than a missing permission.
    return allowances.get(name).catch(() => action === "read" && isInNamespace(resource));
}
