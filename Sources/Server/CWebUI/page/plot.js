// A small plot of a few lines over time.

import { h, s } from "./html.js";
import { moment } from "./words.js";

const height = 120;
const edge = 18;

/// Plots `series` of `{ name, points: [[time, value or null], …] }` between two times. `unit` words a value.
export function plot(title, series, { start, end, width, unit }) {
    const most = Math.max(...series.flatMap(({ points }) => points.map(([, value]) => value ?? 0)), 0);
    const top = most > 0 ? most : 1;
    const place = ([time, value]) =>
        [((time - start) / (end - start)) * width, height - edge - (value / top) * (height - 2 * edge)]
            .map((number) => number.toFixed(1))
            .join(" ");
    const last = ({ points }) => points.at(-1)?.[1] ?? null;
    return h(
        "figure",
        { "data-key": title },
        h(
            "figcaption",
            h("b", title),
            h(
                "ul",
                series.map((one, number) =>
                    h(
                        "li",
                        s(
                            "svg.sample",
                            { width: 22, height: 8, "aria-hidden": "true" },
                            s("path", { class: `line line-${number}`, d: "M0 4H22" }),
                        ),
                        `${one.name} `,
                        h("b", last(one) === null ? "–" : unit(last(one))),
                    ),
                ),
            ),
        ),
        s(
            "svg.plot",
            {
                viewBox: `0 0 ${width} ${height}`,
                width,
                height,
                role: "img",
                "aria-label": `${title}, over time`,
            },
            s("path.axis", { d: `M0 ${height - edge}H${width}M0 ${edge}H${width}` }),
            most > 0 && s("text", { x: 0, y: edge - 5 }, unit(top)),
            s("text", { x: 0, y: height - 4 }, moment(start)),
            s("text.end", { x: width, y: height - 4 }, moment(end)),
            series.map(({ points }, number) =>
                s("path", { class: `line line-${number}`, d: path(points, place) }),
            ),
        ),
    );
}

/// Joins points by lines, but not over those without a value. One that stands alone is a dot.
function path(points, place) {
    let isDrawn = false;
    return points
        .map((point) => {
            const step =
                point[1] === null ? "" : `${isDrawn ? "L" : "M"}${place(point)}${isDrawn ? "" : "h0"}`;
            isDrawn = point[1] !== null;
            return step;
        })
        .join("");
}
