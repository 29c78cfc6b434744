// Who holds what, and who waits for it.

import { ask, look, remove, route } from "./api.js";
import { bytesOf, pathOf, readable } from "./bytes.js";
import { actionButton } from "./dialog.js";
import { h } from "./html.js";
import { List, viewOf } from "./lists.js";
import { facts, smallTable } from "./table.js";
import { searchBox } from "./widgets.js";
import { count, moment, span } from "./words.js";

const at = (kind, name) => look(`/${kind}/${encodeURIComponent(name)}`, { limit: 50 });
const named = (item) => item.name;
const since = (item) => moment(item.since);
const left = (item) => span(item.remaining_ms);

/// An owner is free text, so the authenticated user is shown beside it.
const who = (item) =>
    item && `${item.owner ?? item.candidate}${item.user ? ` (user ${item.user})` : ""}`.trim();

/// Who stands in line, in its order.
const line = (items, name, more = []) =>
    smallTable(
        ["", name, "Since", ...more.map(([heading]) => heading)],
        items,
        (item) => [
            item.position,
            who(item),
            since(item),
            ...more.map(([, value]) => value(item)),
        ],
        "No waiters.",
    );

const locks = new List({
    kind: "locks",
    title: "Locks",
    id: named,
    hint: 'curl -X POST "$P/locks/deploy/acquire?owner=me&ttl=60s"',
    columns: [
        ["Lock", named],
        [
            "Held by",
            (lock) =>
                who(lock.holder) ?? (lock.holder_count ? `${count(lock.holder_count)} readers` : "none"),
        ],
        ["Token", (lock) => lock.holder?.token ?? "–"],
        ["Expires in", (lock) => left(lock.holder ?? {})],
        ["Waiting", (lock) => count(lock.queue_length)],
    ],
    filter: ({ prefix }, update) => searchBox("Filter by prefix", prefix, (prefix) => update({ prefix })),
    permission: "write",
    resource: named,
    actions: ({ name, held, holder }) =>
        held &&
        actionButton("Break", {
            title: `Break lock ${name}, held by ${who(holder) ?? "readers"}?`,
            text: "The holder cannot renew it. The next waiter acquires it when the holder has stopped, or after its TTL.",
            isDestructive: true,
            async run() {
                const current = await ask(route("locks", name));
                if (current.holder?.token !== holder?.token)
                    throw new Error("Not broken: the holder has changed.");
                await remove("locks", name);
            },
        }),
    async more({ name }) {
        const lock = await at("locks", name);
        return () => [
            lock.readers.length > 0 &&
                smallTable(["Reader", "Token", "Since", "Expires in"], lock.readers, (reader) => [
                    who(reader),
                    reader.token,
                    since(reader),
                    left(reader),
                ]),
            line(lock.queue, "Waiting", [["Mode", (waiter) => waiter.mode]]),
        ];
    },
});

const elections = new List({
    kind: "elections",
    title: "Elections",
    id: named,
    hint: 'curl -X POST "$P/elections/scheduler/campaign?candidate=me&ttl=60s"',
    columns: [
        ["Election", named],
        ["Leader", (election) => who(election.leader) ?? "none"],
        ["Value", (election) => election.leader?.value ?? ""],
        ["Term", (election) => election.leader?.term ?? "–"],
        ["Expires in", (election) => left(election.leader ?? {})],
        ["Waiting", (election) => count(election.queue_length)],
    ],
    async more({ name }) {
        const election = await at("elections", name);
        return () =>
            line(election.candidates, "Candidate", [["Priority", (candidate) => candidate.priority]]);
    },
});

const semaphores = new List({
    kind: "semaphores",
    title: "Semaphores",
    id: named,
    hint: 'curl -X PUT "$P/semaphores/gpu?permits=3"',
    columns: [
        ["Semaphore", named],
        ["Permits held", (semaphore) => `${count(semaphore.held)} of ${count(semaphore.permits)}`],
        ["Holders", (semaphore) => count(semaphore.holder_count)],
        ["Waiting", (semaphore) => count(semaphore.queue_length)],
    ],
    async more({ name }) {
        const semaphore = await at("semaphores", name);
        return () => [
            smallTable(
                ["Holder", "Permits", "Token", "Since", "Expires in"],
                semaphore.holders,
                (holder) => [who(holder), holder.permits, holder.token, since(holder), left(holder)],
                "No permits are held.",
            ),
            line(semaphore.queue, "Waiting", [["Permits", (waiter) => waiter.permits]]),
        ];
    },
});

const barriers = new List({
    kind: "barriers",
    title: "Barriers",
    id: named,
    hint: 'curl -X POST "$P/barriers/start/arrive?member=w1&parties=3&wait=60s"',
    columns: [
        ["Barrier", named],
        ["Arrived", (barrier) => `${count(barrier.arrived)} of ${count(barrier.parties)}`],
        ["Generation", (barrier) => barrier.generation],
        ["State", (barrier) => (barrier.broken ? "broken" : barrier.open ? "released" : "waiting")],
    ],
    async more({ name }) {
        const barrier = await look(`/barriers/${encodeURIComponent(name)}`);
        return () =>
            smallTable(
                ["Member", "Since", ""],
                barrier.members,
                (member) => [member.member, since(member), member.waiting ? "waiting" : ""],
                "No members have arrived.",
            );
    },
});

const leases = new List({
    kind: "leases",
    title: "Leases",
    id: (lease) => lease.id,
    hint: 'curl -X POST "$P/leases?ttl=30s&id=web1"',
    columns: [
        ["Lease", (lease) => lease.id],
        ["Name", (lease) => lease.name ?? ""],
        ["Expires in", left],
        ["TTL", (lease) => span(lease.ttl_ms)],
        ["Granted", (lease) => moment(lease.granted_at)],
    ],
    async more({ id }) {
        const lease = await look(`/leases/${encodeURIComponent(id)}`, { keys: true });
        const held = lease.locks.map((lock) => `${lock.kind} ${lock.name}`).join(", ");
        return () =>
            facts([
                ["Attached", lease.keys.length + lease.locks.length === 0 ? "nothing" : held],
                ["Keys", lease.keys.slice(0, 50).map((key) => h("div", keyLink(key)))],
            ]);
    },
});

function keyLink(key) {
    const bytes = typeof key === "string" ? bytesOf({ key }, "key") : bytesOf(key, "key");
    return h("a", { href: `#keys/${pathOf(bytes)}` }, readable(bytes));
}

export default viewOf("Locks and leases", [locks, elections, semaphores, barriers, leases], {
    isNamespaced: true,
});
