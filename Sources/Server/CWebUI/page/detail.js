// The frame of a page for one task, service or schedule.

import { Refusal } from "./api.js";
import { h } from "./html.js";
import { viewOf } from "./lists.js";

/** @type {(view: string, name: string) => Element} */
export const detailLink = (view, name) => h("a", { href: `#${view}/${encodeURIComponent(name)}` }, name);

/** @type {(id: string, title: string, controls: unknown, ...content: unknown[]) => Element} */
export const panel = (id, title, controls, ...content) =>
    h(
        "section.detail",
        { "aria-labelledby": id, "data-key": id },
        h("header", h("h2", { id }, title), controls),
        content,
    );

/**
 * @template Data
 * @param {string} title
 * @param {string} list the view that lists such resources
 * @param {() => Promise<Data>} load
 * @param {(data: Data, redraw: () => void) => unknown} draw
 */
export function detailView(title, list, load, draw) {
    let data = null;
    let problem = null;
    const part = {
        async load() {
            try {
                data = await load();
                problem = null;
            } catch (error) {
                if (!(error instanceof Refusal) || error.status === 401) throw error;
                problem = error.message;
            }
        },
        draw: (redraw) => [
            h("p.parent", h("a", { href: `#${list}` }, `← All ${list}`)),
            problem ? h("section", h("p.problem", { role: "alert" }, problem)) : draw(data, redraw),
        ],
    };
    return { ...viewOf(title, [part], { isNamespaced: true }), title };
}
