// The keys as a tree: what stands between slashes are its branches. A branch is loaded when it is opened.

import { look } from "./api.js";
import { bytesOf, pathOf, readable, bytesOfPath } from "./bytes.js";
import { h } from "./html.js";
import { baseURL } from "./scope.js";

const pageLength = 100;
const mostAtOnce = 2000;

/// By the path of a prefix: its branches and keys, and how many were asked for.
const branches = new Map();
const opened = new Set([""]);
let revision = 1;
let isMerged = false;

/// The newest revision of which the tree knows.
export const treeRevision = () => revision;

/// Whether the tree is merged from several shards, which have no common revision.
export const isTreeMerged = () => isMerged;

/// Opens all branches that lead to a key.
export function reveal(key) {
    for (let end = key.indexOf("/"); end >= 0; end = key.indexOf("/", end + 1))
        opened.add(key.slice(0, end + 1));
}

/// Loads what is open; what is there already only if `hasNews`.
export async function loadTree(hasNews) {
    await Promise.all(
        [...opened].map(async (prefix) => {
            const limit = branches.get(prefix)?.limit ?? pageLength;
            if (hasNews || !branches.has(prefix)) await load(prefix, limit);
        }),
    );
}

async function load(prefix, limit) {
    const answer = await look(`/kv?prefix=${prefix}&delimiter=/&keys&limit=${limit}`);
    if (prefix === "") isMerged = answer.position !== undefined;
    revision = Math.max(revision, answer.revision ?? 1);
    const inner = answer.common_prefixes.map((branch) =>
        pathOf(typeof branch === "string" ? bytesOf({ branch }, "branch") : bytesOf(branch, "prefix")),
    );
    const keys = answer.items.map((item) => pathOf(bytesOf(item, "key")));
    branches.set(prefix, { inner, keys, limit, hasMore: answer.next !== undefined });
}

/// Draws a branch with those that are open in it.
export function tree(current, redraw, prefix = "") {
    const branch = branches.get(prefix);
    if (!branch) return null;
    const name = (path) => readable(bytesOfPath(path.slice(prefix.length))) || "(no name)";
    const toggle = async (path) => {
        if (!opened.delete(path)) {
            opened.add(path);
            await loadTree(false);
        }
        redraw();
    };
    return h(
        "ul.tree",
        branch.inner.map((path) =>
            h(
                "li",
                { "data-key": path },
                h(
                    "button.open",
                    { "aria-expanded": String(opened.has(path)), onclick: () => toggle(path) },
                    name(path),
                ),
                opened.has(path) && tree(current, redraw, path),
            ),
        ),
        branch.keys.map((path) =>
            h(
                "li",
                { "data-key": path },
                h("a", { href: `#keys/${path}`, "aria-current": path === current && "true" }, name(path)),
            ),
        ),
        branch.hasMore &&
            h(
                "li",
                branch.limit >= mostAtOnce
                    ? `More than ${mostAtOnce}: use curl "${baseURL("/kv")}/kv?prefix=${prefix}"`
                    : h(
                          "button",
                          {
                              onclick: async () => {
                                  await load(prefix, Math.min(mostAtOnce, branch.limit * 4));
                                  redraw();
                              },
                          },
                          "Show more",
                      ),
            ),
    );
}
