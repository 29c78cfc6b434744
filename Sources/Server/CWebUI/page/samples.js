// Combines the nodes' metrics histories, and cuts them to a period.

/** @typedef {{interval_ms: number, times_ms: number[], series: Record<string, (number | null)[]>}} History */

/** Quantiles cannot be added, and every node has the same keys. @param {string} name */
const isAdditive = (name) => !/_p\d+_seconds$|^keys$|^store_bytes$/.test(name);

/** @type {(series: History["series"], values: (name: string) => (number | null)[]) => History["series"]} */
const mapSeries = (series, values) =>
    Object.fromEntries(Object.keys(series).map((name) => [name, values(name)]));

/**
 * Nodes sample at different moments, so each contributes its latest sample.
 * @type {(all: History[]) => History}
 */
export function combine(histories) {
    const [{ interval_ms, series }] = histories;
    const times_ms = [];
    for (const time of histories.flatMap((history) => history.times_ms).sort((a, b) => b - a)) {
        if (times_ms.length === 0 || times_ms[0] - time >= 0.9 * interval_ms) times_ms.unshift(time);
    }
    const indices = times_ms.map((time) =>
        histories.map((history) =>
            history.times_ms.findLastIndex((own) => own <= time && time - own < 1.5 * interval_ms),
        ),
    );
    const value = (name, row) => {
        const values = row.flatMap((index, node) => histories[node].series[name]?.[index] ?? []);
        if (values.length === 0) return null;
        return isAdditive(name) ? values.reduce((sum, each) => sum + each) : Math.max(...values);
    };
    const combined = mapSeries(series, (name) => indices.map((row) => value(name, row)));
    return { interval_ms, times_ms, series: combined };
}

/** @type {(history: History, minutes: number) => History} */
export function lastMinutes({ interval_ms, times_ms, series }, minutes) {
    const start = times_ms.findIndex((time) => times_ms.at(-1) - time <= minutes * 60_000);
    return {
        interval_ms,
        times_ms: times_ms.slice(start),
        series: mapSeries(series, (name) => series[name].slice(start)),
    };
}
