// What was known at a moment, told from the steps up to then.

/// Who led, in which term, what part this node had, and what it thought of the others, after the last of
/// these steps.
export function knownAfter(steps) {
    const known = { term: null, leader: null, role: null, members: {} };
    for (const step of steps) take(step, known);
    return known;
}

function take(step, known) {
    if (step.algorithm === "membership") known.members[step.subject] = step.to;
    if (step.algorithm !== "raft") return;
    known.role = step.to;
    known.term = step.term ?? known.term;
    // A step without a leader's name is one of a node that has none, or that has just lost it.
    known.leader = step.leader ?? null;
}

/// How long each state lasted: rows of `{ name, spans: [{ start, end, state, text }] }` between two times.
export function lanes(steps, here, others, start, end) {
    const rows = [
        { name: "leader", of: (step) => (step.algorithm === "raft" ? led(step) : undefined) },
        {
            name: here,
            of: (step) => (step.algorithm === "raft" ? { state: step.to, text: step.to } : undefined),
        },
        ...others.map((name) => ({
            name,
            of: (step) =>
                step.algorithm === "membership" && step.subject === name
                    ? { state: step.to, text: step.to }
                    : undefined,
        })),
    ];
    return rows.map(({ name, of }) => {
        const spans = [];
        for (const step of steps) {
            const now = of(step);
            const last = spans.at(-1);
            const time = Date.parse(step.time);
            if (!now || time > end || (last && last.state === now.state && last.text === now.text)) continue;
            if (last) last.end = time;
            spans.push({ start: time, end, ...now });
        }
        const seen = spans.filter((span) => span.end > start);
        return { name, spans: seen.map((span) => ({ ...span, start: Math.max(start, span.start) })) };
    });
}

const led = (step) =>
    step.leader
        ? { state: "leader", text: `${step.leader}, term ${step.term}` }
        : { state: "none", text: "none" };
