// Users' payloads, results and messages. Each is shown whole, or says that it is not and offers a download.

import { bytesOf, textOf } from "./bytes.js";
import { h } from "./html.js";
import { formatJSON } from "./json.js";
import { size } from "./words.js";

const maxFormatted = 64 << 10;
const excerptLength = 300;

/** @typedef {(object: Record<string, any>, member: string) => unknown} MemberView */

/** Saves the exact bytes of a member that is text or base64. @type {MemberView} */
export function downloadButton(object, member) {
    const bytes = bytesOf(object, member);
    function onclick() {
        const href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
        h("a", { href, download: member }).click();
        setTimeout(() => URL.revokeObjectURL(href), 60_000);
    }
    return h("button.link", { onclick }, `Download ${member} (${size(bytes.length)})`);
}

/** The whole member, or null if it is absent or empty. @type {MemberView} */
export function valueBlock(object, member) {
    const text = textOf(object, member);
    if (!text) return null;
    const shown = (text.length <= maxFormatted && formatJSON(text)) || text;
    return [h("pre", { tabindex: 0, "data-key": member }, shown), downloadButton(object, member)];
}

/** The start of a member, for a table cell. @type {MemberView} */
export function excerpt(object, member) {
    const text = textOf(object, member) ?? "";
    const isCut = text.length > excerptLength;
    if (!isCut && !object[`${member}_b64`]) return text;
    return [text.slice(0, excerptLength), isCut ? "… " : " ", downloadButton(object, member)];
}
