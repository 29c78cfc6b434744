// Indents and highlights JSON. It works on the text, because parsing would round large numbers.

import { h } from "./html.js";

const tokens = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:]+/g;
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
