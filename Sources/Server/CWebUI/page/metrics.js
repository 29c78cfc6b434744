// What this node counts and measures, and what follows from two looks at it.

import { send } from "./api.js";

const line = /^(\w+)(?:\{(.*)\})? (\S+)$/;

/// Reads GET /metrics: for each name a list of `{ labels, value }`.
export async function readMetrics() {
    const text = await (await send("/metrics", { headers: { Accept: "text/plain" } })).text();
    const values = new Map();
    for (const row of text.split("\n")) {
        const found = line.exec(row);
        if (!found) continue;
        const [, name, labels, value] = found;
        if (!values.has(name)) values.set(name, []);
        values.get(name).push({ labels: labels ?? "", value: Number(value) });
    }
    return { time: Date.now(), values };
}

/// The sum of all values of a name whose labels have these texts.
export const sum = (sample, name, ...texts) =>
    (sample.values.get(name) ?? [])
        .filter(({ labels }) => texts.every((text) => labels.includes(text)))
        .reduce((total, { value }) => total + value, 0);

/// How much such a sum has grown a second.
export function rate(before, now, name, ...texts) {
    const grown = sum(now, name, ...texts) - sum(before, name, ...texts);
    // A node that was started anew counts from zero.
    return grown < 0 ? null : grown / ((now.time - before.time) / 1000);
}

/// The time, in milliseconds, within which this share of what was measured between two looks was done; null
/// if nothing was.
export function quantile(before, now, share, name, ...texts) {
    const buckets = new Map();
    for (const [sample, sign] of [
        [now, 1],
        [before, -1],
    ]) {
        for (const { labels, value } of sample.values.get(`${name}_bucket`) ?? []) {
            if (!texts.every((text) => labels.includes(text))) continue;
            const bound = /le="([^"]+)"/.exec(labels)[1];
            buckets.set(bound, (buckets.get(bound) ?? 0) + sign * value);
        }
    }
    const all = buckets.get("+Inf") ?? 0;
    if (all <= 0) return null;
    const sorted = [...buckets]
        .filter(([bound]) => bound !== "+Inf")
        .map(([bound, value]) => [Number(bound), value])
        .sort(([a], [b]) => a - b);
    let [lowest, below] = [0, 0];
    for (const [bound, value] of sorted) {
        // Within a bucket all times are taken for equally likely.
        if (value >= share * all)
            return 1000 * (lowest + (bound - lowest) * ((share * all - below) / (value - below || 1)));
        [lowest, below] = [bound, value];
    }
    return 1000 * lowest;
}
