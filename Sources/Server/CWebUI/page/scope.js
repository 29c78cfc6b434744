// The selected namespace, and the URLs that follow from it. The selection is the page's query, as in
// /ui/?ns=orders or /ui/?ns=orders.3. Changing it reloads the page, which discards all loaded data.

const requested = new URLSearchParams(location.search).get("ns");

/// The selected namespace or shard; null for the default namespace.
export const selected = requested && requested !== "default" ? requested : null;

/// The selected namespace without its shard number; null for the default namespace.
export const selectedNamespace = selected?.replace(/\.\d+$/, "") ?? null;

/// False for a selection such as "..", which would address another route.
export const isValidSelection = !selected || /^[\w-]+(\.\d+)?$/.test(selected);

/// The resources that the page reads from the selected namespace. The server has more (see RouteScope), but
/// the views that use /cluster, /leader, /transitions and /metrics describe the whole cluster.
const namespaced = new Set([
    "kv",
    "txn",
    "snapshots",
    "diff",
    "leases",
    "locks",
    "elections",
    "semaphores",
    "barriers",
    "queues",
    "topics",
    "participants",
    "messages",
    "inbox",
    "tasks",
    "workers",
    "schedules",
    "jobs",
    "groups",
    "services",
]);

/// Whether a path ("/kv/a") or a permission's resource ("kv:a") belongs to a selected namespace.
export const isInNamespace = (name) =>
    selected !== null && (namespaced.has(name.match(/\w+/)?.[0]) || name === "/state/snapshot");

/// The node's base URL, including the path of a reverse proxy.
export const nodeURL = new URL("..", location.href).href.slice(0, -1);

/// Returns the base URL for an API path.
export const baseURL = (path) =>
    isInNamespace(path) ? `${nodeURL}/ns/${encodeURIComponent(selected)}` : nodeURL;

/// Returns the page's URL for a view of a namespace or shard.
export const pageURL = (name, view) =>
    `./${name === "default" ? "" : `?ns=${encodeURIComponent(name)}`}${view ? `#${view}` : ""}`;
