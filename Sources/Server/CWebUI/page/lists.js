// Lists of things, a page at a time, whose rows open to tell more.

import { look, may, session } from "./api.js";
import { h, show } from "./html.js";
import { baseURL } from "./scope.js";
import { wideTable } from "./table.js";

const pageLength = 25;
/// A `cross_shard` error lasts until the namespace is created again, so the request is rarely repeated.
const crossShardRetry = 30_000;

/// A list of things of one kind.
///
/// - `kind`: the right to read that it needs, and its path unless `path` says another one
/// - `title`, `hint`: what it is called, and the request that makes such a thing
/// - `id`: what names a thing; `columns`: pairs of a heading and what stands there for a thing
/// - `more`: loads what an open row tells, and gives elements
/// - `fetch(cursor)`: replaces the request for a page; `empty`: replaces the hint
/// - `tiles(answer, parameters, update)`, `filter(parameters, update)`: controls above the table
/// - `create()`, `actions(item)`: buttons for users with `permission` on the kind, or on `resource(item)`
export class List {
    constructor(form) {
        Object.assign(this, { path: `/${form.kind}`, parameters: {}, limit: pageLength, ...form });
        /// The cursors of the pages before this one, and its own last.
        this.cursors = [undefined];
        this.opened = new Map();
        this.answer = null;
        this.problem = null;
        this.crossShard = null;
    }

    id(item) {
        return item.name;
    }

    fetch(cursor) {
        return look(this.path, { ...this.parameters, limit: this.limit, cursor });
    }

    isVisible() {
        return session.sees(this.kind);
    }

    async checkPermissions(items) {
        this.mayChange = !this.permission || (await may(this.permission, this.kind));
        for (const item of items) {
            item.mayChange =
                this.mayChange ||
                (this.resource && (await may(this.permission, `${this.kind}:${this.resource(item)}`)));
        }
    }

    async load() {
        if (!this.isVisible()) return;
        if (this.crossShard && Date.now() < this.crossShard.retryAt) return;
        this.problem = null;
        this.crossShard = null;
        const { parameters } = this;
        const cursor = this.cursors.at(-1);
        try {
            const answer = await this.fetch(cursor);
            await this.checkPermissions(answer.items);
            // The user has chosen another filter or page meanwhile.
            if (parameters !== this.parameters || cursor !== this.cursors.at(-1)) return;
            this.answer = answer;
            const there = new Set(this.answer.items.map(this.id));
            for (const id of this.opened.keys()) if (!there.has(id)) this.opened.delete(id);
            await Promise.all([...this.opened.keys()].map((id) => this.tell(id)));
        } catch (refusal) {
            if (refusal.status === 401) throw refusal;
            this.problem = refusal.message;
            if (refusal.code === "cross_shard") this.crossShard = { retryAt: Date.now() + crossShardRetry };
            // The pages of a cursor show one revision, which may be forgotten meanwhile.
            this.cursors = [undefined];
        }
    }

    async tell(id) {
        const item = this.answer.items.find((item) => this.id(item) === id);
        try {
            this.opened.set(id, await this.more(item));
        } catch (refusal) {
            this.opened.set(id, () => refusal.message);
        }
    }

    /// Shows it; `redraw` is called when something was loaded by a click.
    draw(redraw) {
        const name = `list-${this.path.slice(1).replaceAll("/", "-")}`;
        const update = async (changes) => {
            this.parameters = { ...this.parameters, ...changes };
            this.cursors = [undefined];
            await this.load();
            redraw();
        };
        const label = this.title ? name : "title";
        const tiles = this.answer && !this.problem && this.tiles?.(this.answer, this.parameters, update);
        const header = h(
            "header",
            this.title && h("h2", { id: name }, this.title),
            this.answer && this.filter?.(this.parameters, update),
            this.mayChange && this.create?.(),
        );
        const attributes = { "aria-labelledby": label, "data-key": name, id: `${name}-part` };
        return [tiles && h("div.tiles", tiles), h("section", attributes, header, this.body(label, redraw))];
    }

    /// A warning for lists that count and filter in the browser.
    pageNote() {
        const hasPages = this.answer?.next || this.cursors.length > 1;
        return hasPages && h("small", "Counts and filters cover this page only.");
    }

    body(name, redraw) {
        if (!this.isVisible()) {
            return h("p.empty", `Permission denied: you need read permission on "${this.kind}".`);
        }
        if (this.crossShard) return h("p.empty.cross-shard", `Not available: ${this.problem}.`);
        if (this.problem) return h("p.problem", { role: "alert" }, this.problem);
        if (!this.answer) return null;
        const { items, next } = this.answer;
        if (items.length === 0 && this.cursors.length === 1 && !next) {
            if (Object.values(this.parameters).some(Boolean))
                return h("p.empty", "Nothing matches the filter.");
            if (this.empty) return h("p.empty", this.empty);
            return h(
                "p.empty",
                "None yet. To create one: ",
                h("code", this.hint.replaceAll("$P", baseURL(this.path))),
            );
        }
        return [
            wideTable(
                name,
                this.columns.map(([heading]) => heading).concat(this.actions ? [""] : []),
                items.map((item) => this.row(item, redraw)),
            ),
            (next || this.cursors.length > 1) &&
                h(
                    "div.bar",
                    h(
                        "button",
                        { disabled: this.cursors.length === 1, onclick: () => this.turn(null, redraw) },
                        "Previous",
                    ),
                    `Page ${this.cursors.length}`,
                    h("button", { disabled: !next, onclick: () => this.turn(next, redraw) }, "Next"),
                ),
        ];
    }

    row(item, redraw) {
        const id = this.id(item);
        const [[, first], ...others] = this.columns;
        const isOpen = this.opened.has(id);
        const toggle = async () => {
            if (isOpen) this.opened.delete(id);
            else await this.tell(id);
            redraw();
        };
        const name = this.more
            ? h("button.open", { "aria-expanded": String(isOpen), onclick: toggle }, first(item))
            : first(item);
        return [
            h(
                "tr",
                { "data-key": id },
                h("th", { scope: "row" }, name),
                others.map(([, value]) => h("td", value(item))),
                this.actions && h("td.actions", item.mayChange && this.actions(item)),
            ),
            isOpen &&
                h(
                    "tr.more",
                    { "data-key": `${id} more` },
                    h("td", { colspan: this.columns.length + 1 }, this.opened.get(id)()),
                ),
        ];
    }

    async turn(cursor, redraw) {
        if (cursor) this.cursors.push(cursor);
        else this.cursors.pop();
        await this.load();
        redraw();
    }
}

/// A view that is made of parts, which are lists or alike: they have `load(redraw)` and `draw(redraw)`.
export function viewOf(title, parts, { isNamespaced = false, maxAge = 10_000 } = {}) {
    let place = null;
    let loaded = 0;
    const redraw = () =>
        place &&
        show(
            place,
            h("h1", { id: "title" }, title),
            parts.map((part) => part.draw(redraw)),
        );
    async function refresh(hasNews) {
        // What only time changes is brought up to date by and by.
        if (!hasNews && Date.now() - loaded < maxAge) return;
        await Promise.all(parts.map((part) => part.load(redraw)));
        loaded = Date.now();
        redraw();
    }
    return {
        isNamespaced,
        refresh,
        open(main) {
            place = main;
            return refresh(true);
        },
        close() {
            place = null;
        },
    };
}
