// Formats and splits JSON as text, because parsing would round large numbers.

import { h } from "./html.js";

const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;
const maxIndentation = 20;

/** Returns null unless the text is a JSON object or array. @param {string} text */
export function formatJSON(text) {
    try {
        if (!(JSON.parse(text) instanceof Object)) return null;
    } catch {
        return null;
    }
    let depth = 0;
    const newline = (change) => `\n${"  ".repeat(Math.min((depth += change), maxIndentation))}`;
    const format = (token, next) => {
        if (token === "{" || token === "[") return token + newline(1);
        if (token === "}" || token === "]") return newline(-1) + token;
        if (token === ",") return token + newline(0);
        if (token === ":") return ": ";
        return h(next === ":" ? "span.property" : token[0] === '"' ? "span.string" : "span.literal", token);
    };
    const code = h("span.json");
    text.match(tokens).forEach((token, index, all) => code.append(format(token, all[index + 1])));
    return code;
}

/**
 * Returns the unparsed text of each member of a JSON object.
 * @type {(text: string) => Record<string, string>}
 */
export function rawMembers(text) {
    const members = Object.create(null);
    let [depth, name, start] = [0, null, 0];
    for (const { 0: token, index } of text.matchAll(tokens)) {
        if (depth === 1) {
            if (name === null) name = JSON.parse(token);
            else if (token === ":") start = index + 1;
            else if (token === "," || token === "}") {
                members[name] = text.slice(start, index).trim();
                name = null;
            }
        }
        if (token === "{" || token === "[") depth += 1;
        if (token === "}" || token === "]") depth -= 1;
    }
    return members;
}

/**
 * Returns why a value of a JSON content type is invalid, or null.
 * @type {(text: string, type?: string) => ?string}
 */
export function syntaxError(text, type) {
    try {
        if (/[/+]json\s*(;|$)/i.test(type ?? "")) JSON.parse(text);
        return null;
    } catch (error) {
        return error.message;
    }
}
