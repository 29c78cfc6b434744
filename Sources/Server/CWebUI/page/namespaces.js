// The list of namespaces, and the selector in the page's header.

import { look, Refusal, session } from "./api.js";
import { h } from "./html.js";
import { pageURL, selected, selectedNamespace } from "./scope.js";
import { count } from "./words.js";

const maxNamespaces = 1000;
const reloadInterval = 5000;

/// The last response of GET /ns. It comes from the default namespace, so it wakes no idle Raft group.
export const catalogue = { items: [], isTruncated: false };

let loadedAt = -Infinity;
let isOutdated = true;

/// An owner sees only its own namespaces.
export const seesNamespaces = () => session.sees("cluster") || session.owned.length > 0;

export const ownsSelection = () => session.owned.includes(selectedNamespace);

export async function loadCatalogue() {
    const { items, next } = await look("/ns", { limit: maxNamespaces });
    Object.assign(catalogue, { items, isTruncated: Boolean(next) });
}

/// Reloads the catalogue if it may have changed. The rate is limited, because every write to the default
/// namespace counts as a possible change.
export async function refreshCatalogue(hasChanged) {
    isOutdated ||= hasChanged;
    if (!isOutdated || !seesNamespaces() || performance.now() - loadedAt < reloadInterval) return;
    loadedAt = performance.now();
    try {
        await loadCatalogue();
        isOutdated = false;
    } catch (error) {
        // The selector keeps its entries until the next attempt.
        if (!(error instanceof Refusal)) throw error;
    }
}

/// Returns the names of a namespace's Raft groups: its own name, or one name for each shard.
export const groupNames = ({ name, shards }) =>
    shards > 1 ? Array.from({ length: shards }, (_, index) => `${name}.${index}`) : [name];

/// Returns the selector. Without a list to choose from, it only names a namespace that the URL selects.
export function namespaceSelector() {
    if (catalogue.items.length === 0) {
        return selected && h("span", { "data-key": "selected" }, "Namespace ", h("b", selected));
    }
    const current = catalogue.items.find(({ name }) => name === selectedNamespace);
    const isShardSelectable = current?.shards > 1;
    const value = isShardSelectable ? current.name : (selected ?? "default");
    const namespaces = ["default", ...catalogue.items.map(({ name }) => name)].map((name) => [name, name]);
    return h(
        "span.selector",
        { "data-key": "selector", title: "Applies to keys, services, locks, tasks, queues, topics, jobs and backups" },
        menu("namespace", "Namespace ", namespaces, value),
        isShardSelectable &&
            menu(
                "shard",
                "Shard ",
                [[current.name, "all"], ...groupNames(current).map((name, index) => [name, String(index)])],
                selected,
            ),
        catalogue.isTruncated && h("small", `first ${count(maxNamespaces)}; open others with ?ns=NAME`),
    );
}

/// Returns a menu of `[name, label]` pairs. It includes `current` even if that has been deleted.
function menu(id, label, entries, current) {
    const options = entries.some(([name]) => name === current) ? entries : [...entries, [current, current]];
    const onchange = ({ target }) => {
        // Only the view is kept: an open key need not exist in the other namespace.
        location.assign(pageURL(target.value, location.hash.slice(1).split("/")[0]));
        // The Back button may restore this document as it is now.
        target.value = current;
    };
    return h(
        "label",
        label,
        h(
            "select",
            { id, onchange, autocomplete: "off" },
            options.map(([value, text]) =>
                h("option", { value, "data-key": value, selected: value === current }, text),
            ),
        ),
    );
}
