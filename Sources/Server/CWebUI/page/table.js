// Tables, and pairs of names and values.

import { h } from "./html.js";

const head = (headings) =>
    h(
        "thead",
        h(
            "tr",
            headings.map((heading) => h("th", { scope: "col" }, heading)),
        ),
    );

/// On a phone, each cell is shown with its column's heading.
function labelled(headings, rows) {
    for (const row of rows.flat()) {
        for (const cell of row?.cells ?? []) {
            const heading = headings[cell.cellIndex];
            if (cell.colSpan === 1 && typeof heading === "string") cell.dataset.label = heading;
        }
    }
    return rows;
}

/// A table that scrolls in itself where it is too wide; `name` is the id of its heading.
export const wideTable = (name, headings, rows) =>
    h(
        "div.scroll",
        { tabindex: 0, role: "group", "aria-labelledby": name },
        h("table", head(headings), h("tbody", labelled(headings, rows))),
    );

/// A small table of what `cells` gives for each item, or a sentence if there is none.
export function smallTable(headings, items, cells, empty) {
    if (items.length === 0) return h("p.empty", empty);
    return h(
        "table.small",
        head(headings),
        h(
            "tbody",
            items.map((item) =>
                h(
                    "tr",
                    cells(item).map((cell) => h("td", cell)),
                ),
            ),
        ),
    );
}

/// Pairs of names and values; those without a value are left out.
export const facts = (pairs) =>
    h(
        "dl",
        pairs
            .filter(([, value]) => value !== undefined && value !== null && value.length !== 0)
            .map(([name, value]) => h("div", h("dt", name), h("dd", value))),
    );
