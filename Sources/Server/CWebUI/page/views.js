// The console's views and the navigation between them. A view's module is loaded when it is first opened.

import { Refusal, session } from "./api.js";
import { h } from "./html.js";
import { catalogue, ownsSelection, seesNamespaces } from "./namespaces.js";

/** Each view's title, and the resource kind that a user must be able to read. */
const sections = {
    Cluster: {
        overview: ["Overview", "cluster"],
        metrics: ["Metrics"],
        load: ["Load"],
        members: ["Members", "cluster"],
        namespaces: ["Namespaces", "cluster"],
        placement: ["Placement", "cluster"],
        backups: ["Backups", "cluster"],
    },
    Data: {
        keys: ["Keys"],
        services: ["Services"],
        coordination: ["Locks and leases"],
        tasks: ["Tasks"],
        schedules: ["Schedules"],
        queues: ["Queues"],
        topics: ["Topics"],
        work: ["Jobs and workers"],
        messages: ["Messages"],
    },
    Access: {
        users: ["Users", "auth"],
        roles: ["Roles", "auth"],
        tokens: ["Tokens"],
        audit: ["Audit log", "cluster"],
    },
    Diagnostics: {
        cluster: ["Topology", "cluster"],
        algorithms: ["Algorithms", "cluster"],
        faults: ["Fault injection", "cluster"],
    },
};
/** Modules that are not named after their view. */
const modules = { namespaces: "namespace-list", faults: "fault-mode" };
/** The modules for single resources, as in #tasks/t-7. Each exports a function from a name to a view. */
export const detailModules = { tasks: "task", services: "service", schedules: "schedule" };

/** @type {Record<string, [title: string, kind?: string]>} */
export const views = Object.assign({}, ...Object.values(sections));

/** The views of the cluster that also serve a namespace's owner. */
const forOwners = { namespaces: seesNamespaces, backups: ownsSelection };

/** @param {string} name */
export const isPermitted = (name) => session.sees(views[name][1]) || Boolean(forOwners[name]?.());

/** A name that was typed into the address bar can have a bare "%". @param {string} text */
function decodeName(text) {
    try {
        return decodeURIComponent(text);
    } catch {
        return text;
    }
}

/** @type {(name: string, detail: string) => Promise<object>} */
export async function loadView(name, detail) {
    const file = detail ? detailModules[name] : (modules[name] ?? name);
    const module = await import(`./${file}.js`).catch(() => {
        throw new Refusal(
            { code: "no_answer", detail: "This view could not be loaded. Reload the page." },
            0,
        );
    });
    return detail ? module.default(decodeName(detail)) : (module.default ?? module);
}

/** @param {string} current */
export function navigation(current) {
    const isListed = (name) => isPermitted(name) && (name !== "placement" || catalogue.items.length > 0);
    const link = (name) =>
        h(
            "a",
            { href: `#${name}`, "data-key": name, "aria-current": name === current && "page" },
            views[name][0],
        );
    return Object.entries(sections).map(([title, entries]) => {
        const names = Object.keys(entries).filter(isListed);
        return names.length > 0 && h("div", h("small", title), names.map(link));
    });
}
