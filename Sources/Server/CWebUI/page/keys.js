// The view of the keys: a tree, and beside it one key, or what has changed of late.

import { look } from "./api.js";
import { bytesOf, bytesOfPath, pathOf, readable } from "./bytes.js";
import { h, show } from "./html.js";
import { chooseKey, drawKey, loadKey, write } from "./key.js";
import { keySearch, searchResults } from "./search.js";
import { isTreeMerged, loadTree, reveal, tree, treeRevision } from "./tree.js";
import { count, moment } from "./words.js";

export const isNamespaced = true;

const changesShown = 50;

let place = null;
let current = "";
/// The changes that are shown, and the revision since when.
let changes = null;
let since = null;
let problem = null;
let createProblem = null;

export async function open(main, path) {
    place = main;
    path = pathOf(bytesOfPath(path));
    // The previous key's buttons would act on the new one.
    if (path !== current) main.querySelector("[aria-labelledby=key]")?.remove();
    current = path;
    createProblem = null;
    chooseKey(path || null);
    reveal(path);
    await refresh(true);
    if (path) place.querySelector("#key")?.scrollIntoView({ block: "nearest" });
}

export function close() {
    place = null;
    chooseKey(null);
}

export async function refresh(hasNews) {
    const path = current;
    if (hasNews && path) await Promise.all([loadTree(true), loadKey(path)]);
    else await loadTree(hasNews);
    if (hasNews && !path) await loadChanges();
    if (path === current) draw();
}

async function loadChanges() {
    problem = null;
    if (isTreeMerged()) return;
    const from = since ?? Math.max(1, treeRevision() - 20);
    const diff = (from, to) => look("/diff", { from, to, keys: true, limit: 500 });
    try {
        let found = await diff(from).catch((refusal) => {
            // After a compaction or a restore, the history is shorter than the default range.
            if (since !== null || refusal.code !== "compacted") throw refusal;
            return diff(refusal.problem.compact_revision);
        });
        // The server sorts by key, so a partial result can lack the newest changes.
        while (since === null && found.next && found.to - found.from > 1) {
            found = await diff(Math.ceil((found.from + found.to) / 2), found.to);
        }
        found.items.sort((a, b) => b.revision - a.revision);
        changes = found;
    } catch (refusal) {
        if (refusal.status === 401) throw refusal;
        problem = refusal.message;
    }
}

function draw() {
    if (!place) return;
    show(
        place,
        h("h1", "Keys"),
        h(
            "div",
            { class: `columns keys${current ? " one" : ""}` },
            h(
                "nav",
                { "aria-label": "All keys" },
                keySearch(draw),
                searchResults(current) || tree(current, draw),
            ),
            current ? drawKey(draw) : h("div", { "data-key": "overview" }, newKey(), latest()),
        ),
    );
}

function latest() {
    const words = { added: "added", changed: "changed", deleted: "deleted" };
    const choose = ({ target }) => {
        since = Math.max(1, Number(target.value) || 1);
        refresh(true);
    };
    if (isTreeMerged()) {
        return h(
            "section",
            { "aria-labelledby": "changes" },
            h("h2", { id: "changes" }, "Recent changes"),
            h("p.empty.cross-shard", "Not available: shards have no common revision. Select a single shard."),
        );
    }
    return h(
        "section",
        { "aria-labelledby": "changes" },
        h("h2", { id: "changes" }, "Recent changes"),
        h(
            "label",
            "since revision ",
            h("input", { type: "number", min: 1, value: since ?? changes?.from ?? 1, onchange: choose }),
        ),
        problem && h("p.problem", { role: "alert" }, problem),
        changes &&
            !problem &&
            (changes.items.length === 0
                ? h("p.empty", "No changes.")
                : h(
                      "ul.plain",
                      changes.items.slice(0, changesShown).map((item) =>
                          h(
                              "li",
                              h(
                                  "a",
                                  { href: `#keys/${pathOf(bytesOf(item, "key"))}` },
                                  readable(bytesOf(item, "key")),
                              ),
                              ` ${words[item.type]} at ${moment(item.time)}, revision ${count(item.revision)}`,
                          ),
                      ),
                      (changes.next || changes.items.length > changesShown) && h("li", "and more"),
                  )),
    );
}

function newKey() {
    const make = async (event) => {
        event.preventDefault();
        const { name, value } = event.target.elements;
        const path = pathOf(new TextEncoder().encode(name.value));
        try {
            await write(path, value.value, null);
            location.hash = `#keys/${path}`;
        } catch (refusal) {
            createProblem = refusal.status === 412 ? `Key ${name.value} already exists.` : refusal.message;
            draw();
        }
    };
    return h(
        "form.new",
        { onsubmit: make, "aria-labelledby": "new" },
        h("h2", { id: "new" }, "New key"),
        h(
            "label",
            "Name",
            h("input", { name: "name", required: true, placeholder: "config/db", autocomplete: "off" }),
        ),
        h("label", "Value", h("textarea", { name: "value", rows: 3, spellcheck: "false" })),
        createProblem && h("p.problem", { role: "alert" }, createProblem),
        h("button", "Create"),
    );
}
