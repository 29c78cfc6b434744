// What happens in the cluster, as this node tells it: one stream of the steps that its algorithms take, and a
// short question every other second. Both rest while nobody looks at the page.

import { ask, path, send, session } from "./api.js";

/// The algorithms whose steps make up the cluster's own history.
export const ownAlgorithms = ["raft", "membership", "link", "clock"];
const beatEvery = 2000;
/// Of each algorithm.
const stepsKept = 1000;

export const live = {
    /// The last answer of GET /cluster; null before the first, and for those who may not see it.
    cluster: null,
    /// Whether the last question was answered, and since when it is so.
    isAnswered: true,
    since: Date.now(),
    /// All steps that were told, the oldest first.
    steps: [],
    /// Told when there are new steps, and after each beat with whether anything was written since the one
    /// before.
    onsteps: () => {},
    onbeat: async () => {},
};

const known = new Set();
let followed = ownAlgorithms;
/// The position from which the stream of these algorithms resumes.
let last;
let stream = null;
let beating = null;
let commit = null;

/// Begins, or goes on.
export function wake() {
    if (beating) return;
    beating = { isOver: false };
    beat(beating);
    follow();
}

/// Ends the stream and asks no more.
export function rest() {
    if (beating) beating.isOver = true;
    beating = null;
    stream?.abort();
}

/// Also follows the steps of this algorithm, or of none besides the cluster's own.
export function alsoFollow(algorithm) {
    const wanted =
        !algorithm || ownAlgorithms.includes(algorithm) ? ownAlgorithms : [...ownAlgorithms, algorithm];
    if (wanted.join() === followed.join()) return;
    followed = wanted;
    last = undefined;
    if (beating) follow();
}

async function beat(turn) {
    while (!turn.isOver) {
        const wasAnswered = live.isAnswered;
        const hasNews = await question();
        if (turn.isOver) return;
        if (live.isAnswered !== wasAnswered) live.since = Date.now();
        if (live.isAnswered && !wasAnswered) follow();
        // What is wrong with a view must not end this.
        await live.onbeat(hasNews).catch(reportError);
        await pause(beatEvery);
    }
}

/// Asks how the cluster is, and gives whether its log has grown.
async function question() {
    const signal = AbortSignal.timeout(4000);
    try {
        if (session.sees("cluster")) {
            live.cluster = await ask("/cluster", { signal });
        } else {
            live.cluster = null;
            await send("/livez", { signal });
        }
        live.isAnswered = true;
    } catch (refusal) {
        live.isAnswered = refusal.code !== "no_answer";
        return false;
    }
    const before = commit;
    commit = live.cluster?.commit_index ?? null;
    return commit === null || commit !== before;
}

/// Reads the stream until it is told otherwise, and begins anew where it ended.
async function follow() {
    stream?.abort();
    const mine = (stream = new AbortController());
    // Where no question is answered no stream begins either: the next answer leads here again.
    while (!mine.signal.aborted && live.isAnswered) {
        try {
            if (session.sees("cluster")) {
                const target = path("/transitions", { algorithm: followed.join(), from: last });
                const headers = { Accept: "application/x-ndjson" };
                const response = await send(target, { headers, signal: mine.signal });
                await readLines(response.body, (lines) => {
                    last = lines.findLast((line) => line.position)?.position ?? last;
                    keep(lines.filter((line) => line.id));
                });
            }
        } catch (refusal) {
            // It ended, or could not begin: the next question tells whether the node is there.
            // Behind a load balancer, a node of release 0.5.0 rejects a position with 400.
            if (refusal.status === 410 || refusal.status === 400) last = undefined;
        }
        await pause(1000);
    }
}

async function readLines(body, take) {
    const reader = body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (;;) {
        const { done, value } = await reader.read();
        if (done) return;
        const lines = (rest + value).split("\n");
        rest = lines.pop();
        take(lines.filter((line) => line).map((line) => JSON.parse(line)));
    }
}

function keep(steps) {
    const fresh = steps.filter((step) => !known.has(step.id));
    if (fresh.length === 0) return;
    for (const step of fresh) known.add(step.id);
    const isLater = live.steps.length === 0 || live.steps.at(-1).hlc < fresh[0].hlc;
    live.steps.push(...fresh);
    // The steps of an algorithm that was not followed before are older than those that are there.
    if (!isLater) live.steps.sort((a, b) => (a.hlc < b.hlc ? -1 : 1));
    forget();
    live.onsteps();
}

/// Each algorithm has room of its own, so that a busy one makes nobody forget the last election.
function forget() {
    if (live.steps.length <= stepsKept) return;
    const counts = new Map();
    const kept = live.steps.toReversed().filter(({ id, algorithm }) => {
        const number = (counts.get(algorithm) ?? 0) + 1;
        counts.set(algorithm, number);
        return number <= stepsKept || !known.delete(id);
    });
    live.steps = kept.reverse();
}

const pause = (ms) => new Promise((done) => setTimeout(done, ms));
