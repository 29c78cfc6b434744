// The state of this node's scheduled backups, and snapshots to download.

import { ask, route, send } from "./api.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { ownsSelection } from "./namespaces.js";
import { selected } from "./scope.js";
import { tile } from "./widgets.js";
import { count, moment, size, span } from "./words.js";

const downloadTimeout = 600_000;
let metrics = "";

/** @param {string} name */
const gauge = (name) => Number(new RegExp(`^parley_backup_${name} (\\S+)`, "m").exec(metrics)?.[1]);

const schedule = {
    async load() {
        if (!selected) metrics = await (await send("/metrics", { headers: { Accept: "text/plain" } })).text();
    },
    draw() {
        if (!metrics) return null;
        if (!gauge("interval_seconds"))
            return h("p.banner", "This node has no scheduled backups. Set --backup-to.");
        const status = (label, hasFailed) =>
            tile(label, hasFailed ? "Failing" : "OK", { tone: hasFailed ? "bad" : "good" });
        return h(
            "div.tiles",
            status("Backups of this node", gauge("failed")),
            tile("Last backup or restart", `${span(gauge("age_seconds") * 1000)} ago`),
            tile("Interval", span(gauge("interval_seconds") * 1000)),
            status("Retention", gauge("retention_failed")),
        );
    },
};

/** @type {(label: string, id?: string) => Element} */
const download = (label, id) =>
    actionButton(label, {
        title: `Download a backup of namespace ${selected ?? "default"}?`,
        text: "The file is not encrypted, and does not include other namespaces.",
        async run() {
            const signal = AbortSignal.timeout(downloadTimeout);
            const name = id ?? (await ask("/snapshots", { method: "POST", signal })).id;
            // A plain link could not carry the bearer token.
            const options = { headers: { Accept: "*/*" }, signal };
            const href = URL.createObjectURL(await (await send(route("snapshots", name), options)).blob());
            h("a", { href, download: `${selected ?? "default"}-${name}.parley` }).click();
            setTimeout(() => URL.revokeObjectURL(href), 60_000);
        },
    });

const snapshots = new List({
    // A view is loaded once the user is known. An owner needs no permission on the cluster.
    ...(!ownsSelection() && { kind: "cluster", permission: "admin" }),
    path: "/snapshots",
    title: "Snapshots",
    limit: null,
    id: ({ id }) => id,
    empty: "No snapshot has been written yet.",
    columns: [
        ["Snapshot", ({ id }) => id],
        ["Revision", ({ revision }) => count(revision)],
        ["Size", (snapshot) => size(snapshot.size)],
        ["Time", ({ time }) => moment(time)],
    ],
    create: () => download("Back up now"),
    actions: ({ id }) => download("Download", id),
});

export default viewOf("Backups", [schedule, snapshots], { isNamespaced: true });
