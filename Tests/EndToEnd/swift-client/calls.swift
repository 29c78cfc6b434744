// Checks the async client's calls and options that the shared scenarios do not use, on a new cluster.

import Glibc
import ParleyClient

func same<Value: Equatable>(_ expected: Value, _ actual: Value, line: Int = #line) {
    guard expected != actual else { return }
    print("line \(line): wanted \(expected), got \(actual)".prefix(500))
    exit(1)
}

/// Returns the error's code, or else its type.
func failure(_ body: () async throws -> Void) async -> String? {
    do { try await body() } catch { return (error as? ClientError)?.rejectionCode ?? "\(type(of: error))" }
    return nil
}

func collect<Element>(_ results: AsyncParley.Results<Element>, _ count: Int = .max) async throws -> [Element]
{
    try await results.prefix(count).reduce(into: []) { $0.append($1) }
}

func checkKeys(_ parley: AsyncParley) async throws {
    let keys = ["k/../a", "k//b ?#%+&\r\n", "k/e\u{301}", "k/\u{e9}", String(rawBytes: [107, 47, 255])]
    for key in keys { try await parley.put(key, "", ifAbsent: true) }
    same(keys.map(\.rawBytes), try await collect(parley.list(prefix: "k/", pageSize: 2)).map(\.key.rawBytes))
    same(keys, try await collect(parley.mirror(prefix: "k/"), 1)[0].entries.map(\.key))
    same("", try await parley.get(keys[4])?.value)
    same("precondition_failed", await failure { try await parley.put(keys[0], "", ifAbsent: true) })
    same("precondition_failed", await failure { try await parley.delete(keys[0], ifRevision: 1) })
    same("UsageError", await failure { try await parley.delete("") })
    same("bad_request", await failure { try await parley.delete(prefix: "") })
    same(5, try await parley.delete(prefix: "k/"))

    let large = AsyncParley.Value.binary((0..<1_000_000).map { UInt8(truncatingIfNeeded: $0) })
    let revision = try await parley.put("large", large, ttl: .seconds(600))
    same(true, try await parley.get("large", consistency: .stale)?.lease != nil)
    same(true, try await parley.delete("large"))
    same([large, nil], try await collect(parley.watch(key: "large", from: revision), 2).map(\.entry?.value))

    try await withThrowingDiscardingTaskGroup { group in
        for _ in 0..<200 { group.addTask { try await parley.increment("count", by: 2) } }
    }
    same(400, try await parley.get("count", as: Int.self))

    let writer = Task { while true { try await parley.increment("ticks") } }
    let ticks = try await collect(parley.watch(prefix: "tick"), 2).map { try $0.entry?.value.decode() ?? 0 }
    writer.cancel()
    same(ticks[0] + 1, ticks[1])
}

func checkLocks(_ parley: AsyncParley) async throws {
    let name = "a/b, c=d"
    let released = try await parley.withLock(name, owner: "me", shared: true) { lock in
        same(true, try await parley.withLock(name, shared: true) { $0.isHeld })
        for wait in [Duration.zero, .seconds(4)] {
            same("lock_held", await failure { try await parley.withLock(name, wait: wait) { _ in } })
        }
        try await lock.fenced.put(name, "fenced")
        same("fenced", try await lock.fenced.transaction(then: [.get(name)]).reads[0]?.value)
        return lock
    }
    same(false, released.isHeld)
    same("fence_stale", await failure { try await released.fenced.put(name, "late") })
    same("bad_duration", await failure { try await parley.withLock(name, ttl: .seconds(-1)) { _ in } })

    var leaders = parley.watchLeader(of: "e").makeAsyncIterator()
    same(.some(nil), try await leaders.next())
    let leader = Task {
        try await parley.withLeadership(of: "e", as: "a", value: "http://a", ttl: .seconds(3)) { lock in
            try? await Task.sleep(for: .seconds(600))
            // Renewal continues while a cancelled closure cleans up.
            try await Task {
                try await Task.sleep(for: .seconds(4))
                try await lock.fenced.put("e", "cleaned up")
            }.value
        }
    }
    same("http://a", try await leaders.next()??.value)
    same("a", try await parley.leader(of: "e")?.candidate)
    same(
        "election_lost",
        await failure { try await parley.withLeadership(of: "e", as: "b", wait: .zero) { _ in } })
    leader.cancel()
    try await leader.value
    same(nil, try await parley.leader(of: "e"))
    same(.some(nil), try await leaders.next())
}

func checkQueuesAndTransactions(_ parley: AsyncParley) async throws {
    same(nil, try await parley.receive(from: "q")?.id)
    let id = try await parley.send("one", to: "q", priority: 1, delay: .seconds(4), dedupe: "d")
    same(id, try await parley.send("one", to: "q", dedupe: "d"))
    let first = try await parley.receive(from: "q", wait: .seconds(60), visibility: .seconds(600))!
    try await parley.extend(first, visibility: .seconds(900))
    try await parley.requeue(first)
    let second = try await parley.receive(from: "q", wait: .seconds(60))!
    same(2, second.attempt)

    let revision = try await parley.put("old", "1")
    let applied = try await parley.transaction(
        if: [.exists("old"), .absent("new"), .revision("old", equals: revision)],
        then: [.acknowledge(second), .send("two", to: "q"), .delete("old"), .increment("new", by: 7)])
    same(true, applied.succeeded)
    same(applied.revision, try await parley.get("new")?.revision)
    same("two", try await parley.receive(from: "q")?.body)
    let failed = try await parley.transaction(
        if: [.exists("old")], then: [], else: [.get("old"), .get("new")])
    same(false, failed.succeeded)
    same([nil, "7"], failed.reads.map { $0?.value })
}

func checkFullQueue(_ parley: AsyncParley) async throws {
    let endpoints = try AsyncParley.Configuration.fromEnvironment().endpoints
    var blocking = ClusterClient(endpoints: endpoints, timeout: .seconds(30), transport: CurlTransport())
    _ = try blocking.sendChecked(ParleyRequest("PUT", "/queues/full", body: Array(#"{"max_length":1}"#.utf8)))
    try await parley.send("first", to: "full", delay: .seconds(2))
    async let second = parley.send("second", to: "full")
    try await parley.acknowledge(parley.receive(from: "full", wait: .seconds(60))!)
    same(try await second, try await parley.receive(from: "full")?.id)
}

func checkSubscriptions(_ parley: AsyncParley) async throws {
    let trace: String = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    try await parley.traced(trace).publish("a", to: "t")
    let offsets: [UInt64] = try await parley.transaction(then: [
        .publish("b", to: "t"), .publish("c", to: "t"),
    ]).offsets
    let read: [AsyncParley.TopicMessage] = try await collect(parley.subscribe(to: "t", as: "s"), 3)
    same(["a", "b", "c"], read.map(\.body))
    same(offsets, read[1...].map(\.offset))
    same([trace, nil, nil], read.map(\.traceparent))
    same("Z", read[0].time?.last)

    same("cursor_moved", await failure { _ = try await parley.transaction(then: [.advance(past: read[1])]) })
    for advance: AsyncParley.Operation in [.advance(past: read[0]), .advance(past: read[2], from: read[1])] {
        same(true, try await parley.transaction(then: [advance]).succeeded)
        same("cursor_moved", await failure { _ = try await parley.transaction(then: [advance]) })
    }
    try await parley.unsubscribe("s", from: "t")
    same("subscriber_not_found", await failure { try await parley.acknowledge(read[2]) })

    let publisher: Task<Void, any Error> = Task { while true { try await parley.publish("new", to: "t") } }
    same("new", try await collect(parley.subscribe(to: "t", as: "s", start: .next), 1)[0].body)
    publisher.cancel()

    let bodies: [AsyncParley.Value] = (0..<2_500).map { "\($0)" }
    for start in stride(from: 0, to: bodies.count, by: 100) {
        _ = try await parley.transaction(then: bodies[start..<start + 100].map { .publish($0, to: "many") })
    }
    same(bodies, try await collect(parley.subscribe(to: "many", as: "s"), bodies.count).map(\.body))
}

func checkGaps(_ parley: AsyncParley) async throws {
    let endpoints: [Endpoint] = try AsyncParley.Configuration.fromEnvironment().endpoints
    var blocking: ClusterClient = ClusterClient(
        endpoints: endpoints, timeout: .seconds(30), transport: CurlTransport())
    _ = try blocking.sendChecked(
        ParleyRequest("PUT", "/topics/gaps", body: Array(#"{"max_bytes":1024}"#.utf8)))
    _ = try blocking.sendChecked(ParleyRequest("PUT", "/topics/gaps/subscribers/s"))
    let removed: UInt64 = try await parley.publish(.binary(repeatElement(0, count: 600)), to: "gaps")
    let kept: UInt64 = try await parley.publish(.binary(repeatElement(1, count: 600)), to: "gaps")
    same("GapError", await failure { _ = try await collect(parley.subscribe(to: "gaps", as: "s"), 1) })
    let read: [AsyncParley.TopicMessage] = try await collect(
        parley.subscribe(to: "gaps", as: "s", includeGaps: true), 2)
    same([true, false], read.map(\.isGap))
    same([removed, kept], read.map(\.offset))
    try await parley.acknowledge(read[0])
    same(kept, try await collect(parley.subscribe(to: "gaps", as: "s"), 1)[0].offset)
}

func checkRequests(_ parley: AsyncParley) async throws {
    async let reply: AsyncParley.Value? = parley.request("ping", to: "r", wait: .seconds(60))
    let message: AsyncParley.TopicMessage = try await collect(parley.subscribe(to: "r", as: "s"), 1)[0]
    same(true, try await parley.reply(to: message, with: ""))
    same(false, try await parley.reply(to: message, with: "late"))
    same("", try await reply)
    same(nil, try await parley.request("unanswered", to: "r", wait: .milliseconds(200)))
    same("UsageError", await failure { _ = try await parley.request("", to: "r", wait: .zero) })
}

func checkParticipants(_ parley: AsyncParley) async throws {
    let (name, binary): (String, AsyncParley.Value) = ("p/../é ?", .binary(0...255))
    try await parley.withParticipant(name) { participant in
        same([name], try await collect(parley.participants()))
        same(nil, try await participant.state())
        same(0, try await participant.readInbox(wait: .milliseconds(100)).count)
        var ids: [String] = [try await parley.sendMessage(binary, to: name, from: name, ttl: .seconds(600))]
        ids += try await parley.sendMessages([.init("", to: name), .init("c", to: name, channel: "other")])
        let read: [AsyncParley.InboxMessage] = try await participant.readInbox()
        same(ids, read.map(\.id))
        same([binary, "", "c"], read.map(\.body))
        same(name, read[0].sender)
        same(["c"], try await collect(participant.inbox(channel: "other"), 1).map(\.body))
        for _ in 1...2 { try await participant.acknowledge(read[0]) }
        same("message_not_found", await failure { try await participant.step(take: read) })
        same("UsageError", await failure { try await participant.step(state: "1,\"take\":[]") })
        let step: AsyncParley.StepResult = try await participant.step(
            take: Array(read[1...]), state: "123456789012345678901234567890", send: [.init("d", to: name)])
        same(step.sent, try await participant.readInbox().map(\.id))
    }
    same("123456789012345678901234567890", try await parley.participant(name).state())
    try await parley.removeParticipant(name)
    same("participant_not_found", await failure { _ = try await parley.participant(name).state() })
}

func checkStepsAndBroadcasts(_ parley: AsyncParley) async throws {
    try await parley.withParticipant("bank") { bank in
        try await bank.setState(.json(100))
        same("txn_failed", await failure { try await bank.step(state: "0", if: [.exists("step")]) })
        let step: AsyncParley.StepResult = try await bank.step(
            state: "90", send: [.init("10", to: "bank")], if: [.absent("step")],
            then: [.put("step", "1"), .get("step")])
        same([step.transaction.revision], step.transaction.reads.map { $0?.revision })
        let snapshot: AsyncParley.GlobalSnapshot = try await parley.globalSnapshot()
        same(true, snapshot.isComplete)
        same(["bank": "90"], snapshot.states)
        same(step.sent, snapshot.messages.map(\.id))
    }
    let id: String = try await parley.broadcast("all", channel: "news")
    for node in ["n1", "n2", "n3"] {
        same(id, try await collect(parley.participant(node).inbox(channel: "news"), 1)[0].id)
    }
}

func checkInboxGaps(_ parley: AsyncParley) async throws {
    let nodes: [Endpoint] = try AsyncParley.Configuration.fromEnvironment().endpoints
    func call(_ node: Int, _ method: String, _ path: String, _ query: [(name: String, value: String?)]) throws
    {
        var client: ClusterClient = ClusterClient(
            endpoints: [nodes[node]], timeout: .seconds(30), transport: CurlTransport())
        _ = try client.sendChecked(ParleyRequest(method, path, query: query))
    }
    // The participant moves away from the node that has its message in memory.
    try call(0, "PUT", "/participants/gaps", [("ttl", "5m")])
    try call(0, "POST", "/messages/gaps", [("delivery", "reliable")])
    while try await parley.participant("gaps").readInbox(wait: .seconds(1)).isEmpty {}
    try call(1, "PUT", "/participants/gaps", [("ttl", "5m"), ("move", nil)])
    try await parley.withParticipant("gaps") { participant in
        try await parley.sendMessage("kept", to: "gaps")
        same("InboxGapError", await failure { _ = try await participant.readInbox() })
        let read: [AsyncParley.InboxMessage] = try await collect(participant.inbox(includeGaps: true), 2)
        same([true, false], read.map(\.isGap))
        try await participant.acknowledge(read[0])
        same(["kept"], try await participant.readInbox().map(\.body))
    }
}

/// A child process that inherits a connection keeps a cancelled request alive.
func checkChildProcess(_ parley: AsyncParley) async throws {
    let receiver = Task { try await parley.receive(from: "inherited", wait: .seconds(60)) }
    try await Task.sleep(for: .milliseconds(500))
    var child = pid_t()
    same(0, posix_spawnp(&child, "sleep", nil, nil, [strdup("sleep"), strdup("10"), nil], [nil]))
    defer { kill(child, SIGKILL) }
    receiver.cancel()
    _ = await receiver.result
    try await Task.sleep(for: .milliseconds(500))
    try await parley.send("a", to: "inherited")
    same(1, try await parley.receive(from: "inherited", wait: .seconds(5))?.attempt)
}

func checkTasks(_ parley: AsyncParley) async throws {
    let small = try await parley.addTask("zeros", payload: 2, priority: 9, timeout: .seconds(20), dedupe: "d")
    let large = try await parley.addTask("zeros", payload: 200_000, after: [small], maxAttempts: 1)
    let late = try await parley.addTask("zeros", payload: 1, delay: .seconds(600))
    let worker = Task {
        try await parley.work(on: ["zeros"], as: "w", concurrency: 2) {
            .binary(repeatElement(0, count: try $0.payload.decode()))
        }
    }
    same([0, 0], try await parley.task(small, wait: .seconds(60)).result?.bytes)
    same(
        "the result has 200000 bytes; the limit is 131072",
        try await parley.task(large, wait: .seconds(60)).failure)
    same(.waiting, try await parley.task(late, wait: .milliseconds(100)).state)
    try await parley.cancelTask(late)
    same(.cancelled, try await parley.task(late).state)
    worker.cancel()
    same("CancellationError", await failure { try await worker.value })
}

func checkTracesAndBulkCancellation(_ parley: AsyncParley) async throws {
    let trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    try await parley.traced(trace).send("a", to: "traced")
    same(trace, try await parley.receive(from: "traced")?.traceparent)
    let id = try await parley.traced(trace).addTask("traced", payload: 1)
    let worker = Task { try await parley.work(on: ["traced"], as: "w") { .text($0.traceparent ?? "") } }
    same(.text(trace), try await parley.task(id, wait: .seconds(60)).result)
    worker.cancel()

    for expected in [false, true] {
        same(expected, try await parley.addTask("bulk", payload: 1, dedupe: "bulk").isDuplicate)
    }
    same("bad_request", await failure { try await parley.cancelTasks() })
    same(0, try await parley.cancelTasks(state: .claimed))
    same(1, try await parley.cancelTasks(kind: "bulk"))
}

/// Occupies every thread of the cooperative pool for longer than a lock's TTL and a claim's timeout.
func checkBusyClosures(_ parley: AsyncParley) async throws {
    let id = try await parley.addTask("busy", payload: 1, maxAttempts: 1, timeout: .seconds(3))
    let worker = Task {
        try await parley.work(on: ["busy"], as: "w") { _ in
            try await parley.withLock("busy", ttl: .seconds(3)) { _ in
                let end = ContinuousClock.now + .seconds(5)
                await withDiscardingTaskGroup { group in
                    for _ in 0..<1_000 { group.addTask { while .now < end {} } }
                }
            }
            return "done"
        }
    }
    same("done", try await parley.task(id, wait: .seconds(60)).result)
    worker.cancel()
}

let parley = try AsyncParley()
let sharded = try await parley.createNamespace("sharded", replicas: 3, shards: 2, depth: 1)
for client in [parley, sharded] {
    try await checkKeys(client)
    try await checkLocks(client)
    try await checkSubscriptions(client)
    try await checkRequests(client)
    try await checkParticipants(client)
}
try await checkQueuesAndTransactions(parley)
try await checkFullQueue(parley)
try await checkGaps(parley)
try await checkStepsAndBroadcasts(parley)
try await checkInboxGaps(parley)
try await checkChildProcess(parley)
try await checkTasks(parley)
try await checkTracesAndBulkCancellation(parley)
try await checkBusyClosures(parley)
same(["sharded"], try await collect(sharded.namespaces()))
try await sharded.deleteNamespace("sharded")
same([], try await collect(parley.namespaces()))
