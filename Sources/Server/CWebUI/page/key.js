// One key: its value, its history, and changes of it that are made only if nobody else was faster.

import { ask, look, may, Refusal, tell } from "./api.js";
import { drawChanges, loadChanges } from "./audit.js";
import { bytesOf, bytesOfPath, dump, readable, textOf } from "./bytes.js";
import { difference } from "./difference.js";
import { h } from "./html.js";
import { formatJSON, syntaxError } from "./json.js";
import { downloadButton } from "./values.js";
import { count, moment, size, span } from "./words.js";

const longestShown = 64 << 10;
const versionsShown = 10;

/// The path of the key that is open, what is known of it, and what is being done with it.
let wanted = null;
let key = null;

/// Opens a key by its path, or none.
export function chooseKey(path) {
    wanted = path;
    if (key?.path !== path) key = null;
}

/// Loads a key.
export async function loadKey(path) {
    const mine =
        key?.path === path
            ? key
            : { path, item: undefined, versions: [], seen: null, edit: null, problem: null };
    const answer = await look(`/kv?start=${path}&end=${path}%00`);
    const item = answer.items[0] ?? null;
    if (mine.item === undefined || item?.revision !== mine.item?.revision) {
        mine.versions = item ? await history(path, item.revision) : [];
        mine.areChangesCurrent = false;
        mine.seen = null;
        mine.isLeaving = false;
    }
    mine.item = item;
    mine.mayWrite = await may("write", `kv:${readable(bytesOfPath(path))}`);
    // Somebody who is quick has opened another one meanwhile.
    // An overlapping load must not discard an edit.
    if (wanted === path && !key?.edit) key = mine;
}

/// The newest versions, each found by the one after it.
async function history(path, revision) {
    const versions = [];
    while (versions.length < versionsShown) {
        let changed;
        try {
            const answer = await look(
                `/diff?start=${path}&end=${path}%00&from=${revision - 1}&to=${revision}`,
            );
            changed = answer.items[0];
        } catch (refusal) {
            if (refusal.code !== "compacted") throw refusal;
        }
        if (!changed) break;
        versions.push(changed);
        if (!changed.old) break;
        revision = changed.old.revision;
    }
    return versions;
}

// MARK: Writing

/// Slashes are escaped, because a browser would turn a/../b into b.
const keyRoute = (path) => `/kv/${path.replaceAll("/", "%2F")}`;

/// Proxies normalize even escaped dot segments and repeated slashes, so such keys go in a transaction.
const isUnsafeInURL = (path) => /(^|\/)\.\.?(\/|$)|(^|\/)\//.test(path);

function transact(path, revision, operation, fields) {
    const key_b64 = btoa(String.fromCharCode(...bytesOfPath(path)));
    const guard = revision === null ? { key_b64, absent: true } : { key_b64, revision };
    return tell("POST", "/txn", { if: [guard], then: [{ [operation]: { key_b64, ...fields } }] });
}

/// Writes a value if the key is still at this revision; null: if there is no such key.
export async function write(path, value, revision, item) {
    // A transaction would drop the content type.
    if (isUnsafeInURL(path) && !item?.content_type) {
        return transact(path, revision, "put", { value, keep_lease: Boolean(item?.lease) });
    }
    const condition = revision === null ? { "If-None-Match": "*" } : { "If-Match": `"${revision}"` };
    const type = item?.content_type ? { "Content-Type": item.content_type } : {};
    return ask(`${keyRoute(path)}${item?.lease ? "?keep_lease" : ""}`, {
        method: "PUT",
        headers: { ...condition, ...type },
        // As bytes, for the browser would name a type for text.
        body: new TextEncoder().encode(value),
    });
}

/// Lines end in a field as \n. A value whose lines all end with \r\n gets them back.
const hasReturns = (text) => /\r\n/.test(text) && !/(^|[^\r])\n|\r(?!\n)/.test(text);
const isEditable = (text) =>
    text !== undefined && text.length <= longestShown && (!text.includes("\r") || hasReturns(text));

async function save(value, revision, redraw) {
    const mine = key;
    mine.problem = null;
    const before = mine.edit.before;
    const text = before !== null && hasReturns(before) ? value.replaceAll("\n", "\r\n") : value;
    try {
        await write(mine.path, text, revision, mine.item);
        mine.edit = null;
        await loadKey(mine.path);
    } catch (refusal) {
        if (!(refusal instanceof Refusal)) throw refusal;
        if (refusal.status === 412) {
            await loadKey(mine.path);
            mine.edit = { ...mine.edit, mine: value };
        } else {
            mine.problem = refusal.message;
        }
    }
    redraw();
}

async function remove(redraw) {
    const mine = key;
    // The confirmation applies to one version of one key.
    if (!mine?.isLeaving) return redraw();
    try {
        const { path, item } = mine;
        if (isUnsafeInURL(path)) await transact(path, item.revision, "delete");
        else await ask(keyRoute(path), { method: "DELETE", headers: { "If-Match": `"${item.revision}"` } });
        mine.isLeaving = false;
        await loadKey(mine.path);
    } catch (refusal) {
        mine.problem = refusal.message;
        await loadKey(mine.path);
    }
    redraw();
}

// MARK: Drawing

export function drawKey(redraw) {
    if (!key) return null;
    const { path, item, problem, edit } = key;
    const name = readable(bytesOfPath(path));
    return h(
        "section",
        { "aria-labelledby": "key", "data-key": `key ${path}` },
        h("p.back", h("a", { href: "#keys" }, "← All keys")),
        h("h2", { id: "key" }, name),
        item ? about(item) : h("p.empty", { role: "status" }, "This key does not exist."),
        problem && h("p.problem", { role: "alert" }, problem),
        edit?.mine !== undefined ? conflict(redraw) : edit ? editor(redraw) : value(redraw),
        !edit && versions(redraw),
        !edit && changes(redraw),
    );
}

/// Loaded after the key is shown, because a node that is down delays the audit log.
function changes(redraw) {
    const mine = key;
    async function load(mayRetry) {
        const revision = mine.item?.revision;
        const loaded = await loadChanges(mine.path).catch((refusal) => refusal);
        if (key !== mine || revision !== mine.item?.revision) return;
        mine.changes = loaded;
        mine.changesRevision = revision;
        redraw();
        // The node that serves a write may record it after this node has applied it.
        const isBehind = loaded && loaded.items?.at(-1)?.revision !== revision;
        if (mayRetry && isBehind) setTimeout(load, 1000, false);
    }
    if (!mine.areChangesCurrent) load(true);
    mine.areChangesCurrent = true;
    return mine.changes && drawChanges(mine.changes, mine.changesRevision);
}

function about(item) {
    const lease =
        item.lease &&
        `, expires with lease ${item.lease}${item.remaining_ms ? ` in ${span(item.remaining_ms)}` : ""}`;
    return h(
        "p.hint",
        `Revision ${count(item.revision)}, version ${count(item.version)}, ${size(bytesOf(item, "value").length)}`,
        item.content_type && `, ${item.content_type}`,
        lease,
    );
}

function value(redraw) {
    const { item, mayWrite, isLeaving, isRaw } = key;
    const text = item?.value;
    const change = (changes) => () => {
        Object.assign(key, { problem: null }, changes);
        redraw();
    };
    const begin = change({ edit: { before: text ?? null, revision: item?.revision ?? null } });
    const shown =
        text === undefined
            ? item && dump(bytesOf(item, "value").slice(0, 1024))
            : text.slice(0, longestShown);
    const formatted = text?.length <= longestShown && formatJSON(text);
    return [
        formatted &&
            h(
                "button",
                { id: "raw", onclick: change({ isRaw: !isRaw }) },
                isRaw ? "Show formatted" : "Show raw",
            ),
        item && h("pre", { id: "value", tabindex: 0, "aria-label": "Value" }, (!isRaw && formatted) || shown),
        text?.length > longestShown && h("p.hint", "The value is truncated, and too long to edit here."),
        item && (text === undefined || text.length > longestShown) && downloadButton(item, "value"),
        mayWrite &&
            h(
                "div.bar",
                (!item || isEditable(text)) &&
                    h("button", { id: "edit", onclick: begin }, item ? "Edit" : "Create"),
                item && !isLeaving && h("button.danger", { onclick: change({ isLeaving: true }) }, "Delete"),
                item &&
                    isLeaving && [
                        "Delete this key permanently? ",
                        h("button", { onclick: () => remove(redraw) }, "Yes, delete"),
                        h("button", { onclick: change({ isLeaving: false }) }, "Cancel"),
                    ],
            ),
    ];
}

function editor(redraw) {
    const { edit, item } = key;
    const isChanged = (item?.revision ?? null) !== edit.revision;
    const submit = (event) => {
        event.preventDefault();
        const { value } = event.target.elements.value;
        edit.warning = event.submitter?.name !== "anyway" && syntaxError(value, item?.content_type);
        if (edit.warning) redraw();
        else save(value, edit.revision, redraw);
    };
    return h(
        "form",
        { onsubmit: submit, "data-key": `edit ${edit.revision}` },
        h(
            "label",
            "New value",
            h("textarea", { name: "value", rows: 12, spellcheck: "false" }, edit.before ?? ""),
        ),
        isChanged &&
            h(
                "p.hint",
                { role: "status" },
                "Another client has changed this key. Saving will show the conflict.",
            ),
        edit.warning &&
            h("p.problem", { role: "alert" }, `Not saved: this is not valid JSON. ${edit.warning}`),
        h(
            "div.bar",
            h("button.main", "Save"),
            edit.warning && h("button.danger", { name: "anyway" }, "Save anyway"),
            h("button", { type: "button", onclick: () => stop(redraw) }, "Cancel"),
        ),
    );
}

function stop(redraw) {
    key.edit = null;
    redraw();
}

/// Shows what somebody else has written, beside what was to be written here.
function conflict(redraw) {
    const { edit, item } = key;
    const theirs = item && textOf(item, "value");
    return h(
        "div",
        { id: "conflict", role: "alert" },
        h(
            "p.problem",
            item
                ? `Not saved: another client has written revision ${count(item.revision)}.`
                : "Not saved: another client has deleted the key.",
        ),
        item && [h("p", "Current value (−) and your edit (+):"), difference(theirs, edit.mine)],
        h(
            "div.bar",
            h("button", { onclick: () => save(edit.mine, item?.revision ?? null, redraw) }, "Overwrite"),
            h("button", { onclick: () => stop(redraw) }, "Discard my edit"),
        ),
    );
}

function versions(redraw) {
    const { versions: items, seen } = key;
    if (items.length === 0) return null;
    const look = (revision) => () => {
        key.seen = revision === seen ? null : revision;
        redraw();
    };
    return h(
        "section",
        { "aria-labelledby": "versions" },
        h("h3", { id: "versions" }, "History"),
        h(
            "ul.plain",
            items.map((version) =>
                h(
                    "li",
                    { "data-key": version.revision },
                    h(
                        "button.open",
                        {
                            "aria-expanded": String(version.revision === seen),
                            onclick: look(version.revision),
                        },
                        `Version ${count(version.version)}`,
                    ),
                    ` at ${moment(version.time)}, revision ${count(version.revision)}${version.old ? "" : ", created"}`,
                    version.revision === seen &&
                        difference(version.old ? textOf(version.old, "value") : "", textOf(version, "value")),
                ),
            ),
        ),
    );
}
