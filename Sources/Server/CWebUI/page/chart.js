// A line chart over time. Its legend shows the newest values, or those under the pointer.

import { h, s } from "./html.js";
import { moment, size } from "./words.js";

const height = 96;
const tones = ["info", "warn", "bad"];
/** The pointer's position as a fraction of the width. All charts share it. */
let pointer = null;

/** Rounds up to a value that makes a readable axis. @type {(value: number, isBytes: boolean) => number} */
function axisMaximum(value, isBytes) {
    if (isBytes) return 2 ** Math.ceil(Math.log2(Math.max(value, 2)));
    const magnitude = 10 ** Math.floor(Math.log10(value || 1));
    return magnitude * [1, 2, 4, 6, 8, 10].find((factor) => factor * magnitude >= value);
}

/**
 * @param {[title: string, format: (value: number) => string, lines: Record<string, string>]} definition
 * @param {{interval_ms: number, times_ms: number[], series: Record<string, (number | null)[]>}} history
 * @param {() => void} redraw
 */
export function chart([title, format, lines], { interval_ms: interval, times_ms: times, series }, redraw) {
    const end = times.at(-1);
    const duration = Math.max(end - times[0], 60_000);
    const x = (index) => 100 * (1 - (end - times[index]) / duration);
    const top = axisMaximum(
        Math.max(...Object.values(lines).flatMap((name) => series[name])),
        format === size,
    );
    const shown = times.findIndex((_, index) => x(index) >= 100 * (pointer ?? 1));
    const point = (value, index, values) => {
        if (value === null) return "";
        const position = `${x(index).toFixed(2)} ${(height * (1 - value / top)).toFixed(1)}`;
        const isJoined = values[index - 1] !== null && times[index] - times[index - 1] < 3 * interval;
        return isJoined ? `L${position}` : `M${position}h0`;
    };
    const track = ({ type, clientX, currentTarget }) => {
        const { left, width } = currentTarget.getBoundingClientRect();
        pointer = type === "pointermove" ? Math.min(1, (clientX - left) / width) : null;
        redraw();
    };
    const legend = Object.entries(lines).map(([label, name], index) => {
        const value = series[name][shown] ?? null;
        return h(`span.${tones[index]}`, `${label} `, h("b", value === null ? "–" : format(value)));
    });
    const grid = [0, 0.5, 1].map((share) => {
        const y = height * (1 - share);
        return [
            s("line.axis", { x2: "100%", y1: y, y2: y }),
            s("text.end", { x: -6, y: y + 4 }, format(top * share)),
        ];
    });
    const paths = Object.values(lines).map((name, index) =>
        s(`path.line.${tones[index]}`, { d: series[name].map(point).join("") }),
    );
    return h(
        "figure",
        h(
            "figcaption",
            h("b", title),
            pointer !== null && ` at ${moment(times[shown])}`,
            h("div.legend", legend),
        ),
        s(
            "svg.plot",
            { height, role: "img", "aria-label": title, onpointermove: track, onpointerleave: track },
            grid,
            s("text", { y: height + 16 }, moment(end - duration, { zone: false })),
            s("text.end", { x: "100%", y: height + 16 }, moment(end)),
            s("svg", { viewBox: `0 0 100 ${height}`, preserveAspectRatio: "none" }, paths),
            pointer !== null && s("line.axis", { x1: `${x(shown)}%`, x2: `${x(shown)}%`, y2: height }),
        ),
    );
}
