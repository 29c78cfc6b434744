// Rows of states over time, as a drawing.

import { s } from "./html.js";
import { lanes } from "./past.js";
import { moment, words } from "./words.js";

const rowHeight = 22;
const nameWidth = 58;

/// Draws who led and what this node thought of itself and of the others between two times, and where `at` is.
export function strip(steps, here, others, { start, end, at, width, pick }) {
    const rows = lanes(steps, here, others, start, end);
    const height = rows.length * rowHeight + 18;
    const place = (time) => nameWidth + ((time - start) / (end - start)) * (width - nameWidth);
    const choose = (event) => {
        const box = event.currentTarget.getBoundingClientRect();
        const share = (((event.clientX - box.left) / box.width) * width - nameWidth) / (width - nameWidth);
        pick(start + Math.max(0, Math.min(1, share)) * (end - start));
    };
    return s(
        "svg.strip",
        {
            viewBox: `0 0 ${width} ${height}`,
            width,
            height,
            role: "img",
            onclick: choose,
            "aria-label":
                "The leader and each node's state over time. The list below shows the same as text.",
        },
        rows.map(({ name, spans }, row) => [
            s("text.lane", { x: 0, y: row * rowHeight + 15 }, name.slice(0, 8)),
            spans.map((span) => {
                const [x, right] = [place(span.start), place(span.end)];
                const text = words(span.text);
                return s(
                    "g",
                    { class: `span ${span.state}` },
                    s("rect", {
                        x,
                        y: row * rowHeight + 2,
                        width: Math.max(1.5, right - x),
                        height: rowHeight - 4,
                    }),
                    right - x > text.length * 6.5 + 6 &&
                        s("text", { x: x + 4, y: row * rowHeight + 15 }, text),
                    s("title", `${name}: ${text} from ${moment(span.start)}`),
                );
            }),
        ]),
        at && s("line.at", { x1: place(at), x2: place(at), y1: 0, y2: height - 16 }),
        s("text.tick", { x: nameWidth, y: height - 2 }, moment(start, { zone: false })),
        s("text.tick.end", { x: width, y: height - 2 }, moment(end)),
    );
}
