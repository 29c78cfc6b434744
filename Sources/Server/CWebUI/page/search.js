// Key search. The server matches prefixes; other matches come from a bounded scan of the key names.

import { look } from "./api.js";
import { bytesOf, pathOf, readable } from "./bytes.js";
import { h } from "./html.js";
import { searchBox } from "./widgets.js";
import { count } from "./words.js";

const maxMatches = 100;
const maxScanned = 50_000;
const pageSize = 2000;

let search = { query: "", matches: new Map(), status: "" };

/** @type {(query: string, redraw: () => void) => Promise<void>} */
async function run(query, redraw) {
    const matches = new Map();
    const current = (search = { query, matches, status: "Searching…" });
    async function scan(parameters) {
        const page = await look("/kv", { keys: true, ...parameters });
        for (const item of page.items) {
            const name = item.key ?? readable(bytesOf(item, "key"));
            if (matches.size < maxMatches && name.toLowerCase().includes(query.toLowerCase())) {
                matches.set(pathOf(bytesOf(item, "key")), name);
            }
        }
        redraw();
        return page.next;
    }
    if (!query) return redraw();
    try {
        await scan({ prefix: query, limit: maxMatches }).catch((error) => {
            // The user may not read this prefix, but the text can still occur inside readable keys.
            if (error.status !== 403) throw error;
        });
        let cursor;
        for (
            let seen = 0;
            seen < maxScanned && matches.size < maxMatches && search === current;
            seen += pageSize
        ) {
            cursor = await scan({ limit: pageSize, cursor });
            if (!cursor) break;
        }
        current.status = `${matches.size} found.`;
        if (matches.size === maxMatches) current.status = `The first ${maxMatches} matches.`;
        else if (cursor)
            current.status += ` Beyond the first ${count(maxScanned)} keys, only prefixes match.`;
    } catch (error) {
        current.status = `The search failed: ${error.message}`;
    }
    redraw();
}

/** @param {() => void} redraw */
export const keySearch = (redraw) => searchBox("Search keys", search.query, (query) => run(query, redraw));

/** @param {string} openPath */
export function searchResults(openPath) {
    const link = ([path, name]) =>
        h("li", h("a", { href: `#keys/${path}`, "aria-current": path === openPath && "true" }, name));
    return (
        search.query && [
            h("p.hint", { role: "status" }, search.status),
            h("ul.tree", [...search.matches].map(link)),
        ]
    );
}
