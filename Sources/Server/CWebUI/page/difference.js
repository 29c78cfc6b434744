// What is different between two texts, line by line.

import { h } from "./html.js";

const around = 3;

/// The lines of both texts in order, each with " " for those in both, "-" for the old ones and "+" for the
/// new ones.
export function compare(before, after) {
    const old = before.split("\n");
    const fresh = after.split("\n");
    let start = 0;
    while (start < old.length && start < fresh.length && old[start] === fresh[start]) start += 1;
    let end = 0;
    while (end < old.length - start && end < fresh.length - start && old.at(-1 - end) === fresh.at(-1 - end))
        end += 1;
    const same = (lines) => lines.map((text) => ({ sign: " ", text }));
    return [
        ...same(old.slice(0, start)),
        ...middle(old.slice(start, old.length - end), fresh.slice(start, fresh.length - end)),
        ...same(old.slice(old.length - end)),
    ];
}

/// By the longest common subsequence, unless that would take long.
function middle(old, fresh) {
    const all = () => [
        ...old.map((text) => ({ sign: "-", text })),
        ...fresh.map((text) => ({ sign: "+", text })),
    ];
    if (old.length * fresh.length > 4_000_000) return all();
    const width = fresh.length + 1;
    const common = new Uint32Array((old.length + 1) * width);
    for (let a = old.length - 1; a >= 0; a--) {
        for (let b = fresh.length - 1; b >= 0; b--) {
            common[a * width + b] =
                old[a] === fresh[b]
                    ? common[(a + 1) * width + b + 1] + 1
                    : Math.max(common[(a + 1) * width + b], common[a * width + b + 1]);
        }
    }
    const lines = [];
    let [a, b] = [0, 0];
    while (a < old.length || b < fresh.length) {
        if (a < old.length && b < fresh.length && old[a] === fresh[b]) {
            lines.push({ sign: " ", text: old[a++] });
            b += 1;
        } else if (
            b === fresh.length ||
            (a < old.length && common[(a + 1) * width + b] >= common[a * width + b + 1])
        ) {
            lines.push({ sign: "-", text: old[a++] });
        } else {
            lines.push({ sign: "+", text: fresh[b++] });
        }
    }
    return lines;
}

/// Shows it, with a few lines around each change.
export function difference(before, after) {
    const lines = compare(before, after);
    const isNear = lines.map((_, place) =>
        lines.slice(Math.max(0, place - around), place + around + 1).some(({ sign }) => sign !== " "),
    );
    const parts = [];
    lines.forEach(({ sign, text }, place) => {
        if (isNear[place])
            parts.push(h(sign === "+" ? "ins" : sign === "-" ? "del" : "span", {}, `${sign} ${text}\n`));
        else if (place === 0 || isNear[place - 1]) parts.push(h("span.gap", "…\n"));
    });
    return h("pre.difference", lines.some(({ sign }) => sign !== " ") ? parts : "No differences.");
}
