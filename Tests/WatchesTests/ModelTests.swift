// Randomised tests with histories, replicas and clients. Each client's stream is checked against a reference
// log of all changes. They verify ordering, no duplicates, no gaps, whole revisions, resuming on any replica,
// bookmarks, exact filters, previous values, no events before the start, compaction errors, bounded memory,
// and cleanup of closed streams.

import JSON
import Primitives
import Store
import Testing

@testable import Watches

/// The state of one simulated client.
private struct Client {
    var request: WatchRequest
    var member: Int
    var token: UInt64
    /// The bytes that were sent but not yet read.
    var socket: [UInt8] = []
    /// Whether the watch table must be notified when the socket buffer drains.
    var reportsDrain = false
    var isGone = false
    /// Everything up to this revision was received, or precedes the start.
    var receivedUpTo: UInt64
    /// The events of the next revision that each range has received so far.
    var inside: [[ExpectedEvent]]
    var wasSnapshot: [String: String]?
    var isInside = false

    var parts: [WatchRange] { request.filter.parts }

    /// Verifies one line.
    mutating func verify(_ line: JSONValue, _ reference: ReferenceLog) {
        let last: UInt64? = line["bookmark"]?.unsigned ?? line["revision"]?.unsigned
        #expect(line["position"]?.string == (line["more"] == nil ? last.map { "0\($0 + 1)" } : nil))
        if let bookmark = line["bookmark"]?.unsigned {
            #expect(!isInside, "a bookmark within a revision")
            if let items = wasSnapshot {
                #expect(line["snapshot_end"]?.bool == true)
                let wanted = parts.map { reference.items($0.range, at: bookmark) }.reduce(into: [:]) {
                    $0.merge($1) { first, _ in first }
                }
                #expect(items == wanted)
                wasSnapshot = nil
                receivedUpTo = bookmark
                return
            }
            #expect(bookmark >= receivedUpTo, "the bookmark \(bookmark) after \(receivedUpTo)")
            checkSkipped(upTo: bookmark, reference)
            receivedUpTo = max(receivedUpTo, bookmark)
            return
        }
        if line["waiting_for"] != nil { return }
        guard let revision = line["revision"]?.unsigned else {
            Issue.record("a line of an unknown kind: \(line)")
            return
        }
        if let items = line["items"]?.elements {
            for item in items { wasSnapshot?[item["key"]?.string ?? ""] = item["value"]?.string ?? "" }
            #expect(wasSnapshot != nil)
            return
        }
        take(revision, line, reference)
    }

    private mutating func take(_ revision: UInt64, _ line: JSONValue, _ reference: ReferenceLog) {
        #expect(wasSnapshot == nil)
        guard revision > receivedUpTo, revision <= reference.revision else {
            Issue.record("revision \(revision) after \(receivedUpTo)")
            return
        }
        checkSkipped(upTo: revision - 1, reference)
        receivedUpTo = revision - 1
        let name = line["watch"]?.string
        guard let part = parts.firstIndex(where: { $0.id == name }) else {
            Issue.record("no part is called \(name ?? "nothing")")
            return
        }
        for event in line["events"]?.elements ?? [] {
            inside[part].append(
                ExpectedEvent(
                    key: event["key"]?.string ?? "",
                    value: event["type"]?.string == "put" ? event["value"]?.string : nil,
                    createRevision: event["create_revision"]?.unsigned ?? 0,
                    version: event["version"]?.unsigned ?? 0, previous: event["prev"]?["value"]?.string))
        }
        isInside = line["more"]?.bool == true
        guard !isInside else { return }
        for (position, part) in parts.enumerated() {
            var wanted = reference.expected(revision, part)
            if !part.withPrevious { for index in wanted.indices { wanted[index].previous = nil } }
            #expect(inside[position] == wanted, "revision \(revision)")
            inside[position] = []
        }
        receivedUpTo = revision
    }

    /// Checks that no skipped revision up to this one matches the filter.
    private func checkSkipped(upTo revision: UInt64, _ reference: ReferenceLog) {
        guard revision > receivedUpTo else { return }
        for skipped in (receivedUpTo + 1)...revision {
            let missing = parts.flatMap { reference.expected(skipped, $0) }
            #expect(missing.isEmpty, "revision \(skipped) was left out")
        }
    }
}

private struct Trial {
    var random: SeededRandom
    var reference = ReferenceLog()
    var members: [Member] = []
    var clients: [Client] = []
    var lastToken: UInt64 = 0
    var now = Instant.zero
    var (compactions, falls, resumes, installs) = (0, 0, 0, 0)

    static let limits = {
        var limits = WatchTable.Limits()
        limits.unsent = 900
        limits.minUnsent = 300
        limits.totalUnsent = 6000
        limits.line = 400
        limits.slice = 500
        limits.sliceChanges = 5
        limits.catchUpBytes = 1500
        limits.catchUpChanges = 20
        limits.sharedChanges = 6
        limits.sharedChunks = 8
        limits.chunkCache = 2000
        return limits
    }()

    init(seed: UInt64) {
        random = SeededRandom(seed: seed)
        var store = Store.Limits()
        store.minimumRevisions = 30
        store.maximumRevisions = 80
        store.historyAge = 0
        members = (0..<3).map { _ in Member(limits: Self.limits, store: store) }
    }

    mutating func below(_ bound: Int) -> Int { Int(random.next(below: UInt64(bound))) }
    mutating func key() -> String { ["a", "b", "c"][below(3)] + "/" + ["1", "2", "3", "4"][below(4)] }
    mutating func value() -> String {
        String(repeating: "v", count: [1, 10, 60][below(3)]) + "\(below(1000))"
    }

    mutating func write() {
        switch below(20) {
        case 0..<11: reference.put(key(), value())
        case 11..<14: reference.delete(key())
        case 14..<17:
            let prefix = ["a", "b", "c"][below(3)]
            let count = 1 + below(12)
            reference.batch((0..<count).map { ("\(prefix)/\($0)", value()) })
        case 17: reference.delete(prefix: ["a/", "b/", "c/"][below(3)])
        case 18: if reference.revision > 20 { reference.compact(reference.revision - UInt64(below(20))) }
        default: break
        }
    }

    mutating func part(_ id: String?) -> WatchRange {
        var part = WatchRange(id: id, range: .all)
        switch below(5) {
        case 0: part.range = .only(Array(key().utf8))
        case 1, 2: part.range = .prefix(Array(["a/", "b/", "c"][below(3)].utf8))
        case 3: part.range = KeyRange(start: Array(key().utf8), end: Array("b/9".utf8))
        default: break
        }
        if part.range.isEmpty { part.range = .all }
        part.only = [nil, nil, nil, .put, .delete][below(5)]
        part.withPrevious = below(2) == 0
        return part
    }

    mutating func connect() {
        let member = below(3)
        let current = members[member].keyspace.revision.rawValue
        let compact = members[member].keyspace.compactRevision.rawValue
        let isMany = below(4) == 0
        let parts = isMany ? (0...below(3)).map { part("\($0)") } : [part(nil)]
        var request = WatchRequest(filter: WatchFilter(parts: parts, format: .lines), start: .now)
        var receivedUpTo = current
        switch below(4) {
        case 0: request.start = .snapshot
        case 1:
            let from = compact + 1 + UInt64(below(Int(current - compact) + 6))
            request.start = .from(Revision(from))
            receivedUpTo = from - 1
        default: break
        }
        if below(3) == 0 { request.bookmarkInterval = .milliseconds(200) }
        lastToken += 1
        var client = Client(
            request: request, member: member, token: lastToken, receivedUpTo: receivedUpTo,
            inside: parts.map { _ in [] })
        if request.start == .snapshot { client.wasSnapshot = [:] }
        clients.append(client)
        members[member].add(lastToken, request, at: now)
    }

    /// Reconnects the client to another member, resuming after the last revision that it received.
    mutating func resume(_ index: Int) {
        var client = clients[index]
        if !client.isGone { members[client.member].watches.remove(client.token) }
        // The opening bookmark is lost with the connection.
        members[client.member].effects.removeAll {
            if case .send(client.token, _) = $0 { true } else { false }
        }
        client.member = below(3)
        client.socket = []
        client.reportsDrain = false
        client.inside = client.parts.map { _ in [] }
        client.isInside = false
        client.isGone = false
        lastToken += 1
        client.token = lastToken
        let keyspace = members[client.member].keyspace
        if client.wasSnapshot != nil || client.receivedUpTo < keyspace.compactRevision.rawValue {
            client.wasSnapshot = [:]
            client.request.start = .snapshot
            client.receivedUpTo = keyspace.revision.rawValue
        } else {
            client.request.start = .from(Revision(client.receivedUpTo + 1))
            resumes += 1
        }
        clients[index] = client
        members[client.member].add(client.token, client.request, at: now)
    }

    mutating func turn(_ member: Int) {
        for token in members[member].watches.takeReportRequests() {
            let index = clients.firstIndex { $0.token == token }
            let unsent = index.map { clients[$0].socket.count } ?? 0
            let isStuck = members[member].watches.report(token, unsent: unsent)
            if isStuck, let index { clients[index].reportsDrain = true }
        }
        for index in clients.indices where clients[index].member == member && clients[index].reportsDrain {
            guard clients[index].socket.isEmpty else { continue }
            clients[index].reportsDrain = false
            let isStuck = members[member].watches.report(clients[index].token, unsent: 0)
            #expect(!isStuck, "a stream with nothing unsent goes on")
        }
        members[member].step(at: now)
        for effect in members[member].take() {
            switch effect {
            case .send(let token, let piece):
                let index = clients.firstIndex { $0.token == token && !$0.isGone }
                guard let index else {
                    Issue.record("something for \(token), which is gone")
                    continue
                }
                let before = clients[index].socket.count
                #expect(before == 0 || before + piece.count <= Self.limits.unsent, "too much for \(token)")
                clients[index].socket += piece
            case .end(let token): Issue.record("\(token) ended without a cause")
            case .compacted(let token, _, let compact, let current):
                guard let index = clients.firstIndex(where: { $0.token == token }) else { continue }
                #expect(compact == members[member].keyspace.compactRevision && current >= compact)
                read(index, .max)
                #expect(clients[index].receivedUpTo < compact.rawValue)
                clients[index].isGone = true
                compactions += 1
            }
        }
    }

    /// Reads some bytes from the client's socket and verifies the complete lines.
    mutating func read(_ index: Int, _ count: Int) {
        let taken = clients[index].socket.prefix(count)
        // Read only complete lines. Any other split would be equivalent.
        guard let end = taken.lastIndex(of: UInt8(ascii: "\n")) else { return }
        let lines = taken[...end].split(separator: UInt8(ascii: "\n"))
        clients[index].socket.removeFirst(end + 1)
        for line in lines {
            guard let json = try? JSONValue(parsing: Array(line)) else {
                Issue.record("not JSON: \(String(decoding: line, as: UTF8.self))")
                return
            }
            clients[index].verify(json, reference)
        }
    }

    mutating func act() throws {
        let member = below(3)
        switch below(40) {
        case 0..<14: write()
        case 14..<22: members[member].apply(reference.log, upTo: reference.log.count - below(4) * below(10))
        case 22..<30: turn(member)
        case 30..<35: if !clients.isEmpty { read(below(clients.count), [300, 1000, .max][below(3)]) }
        case 35: if clients.count < 12 { connect() }
        case 36: if !clients.isEmpty, below(3) == 0 { resume(below(clients.count)) }
        case 37: now = now + .milliseconds(below(400))
        case 38:
            let other = below(3)
            if members[other].keyspace.appliedIndex > members[member].keyspace.appliedIndex, below(3) == 0 {
                installs += 1
                try members[member].install(members[other].keyspace)
            }
        default:
            for index in clients.indices where clients[index].isGone { resume(index) }
        }
    }

    mutating func run() throws {
        for _ in 0..<1500 { try act() }
        // Let all clients catch up, and check that nothing is missing.
        for index in clients.indices where clients[index].isGone { resume(index) }
        for member in members.indices { members[member].apply(reference.log) }
        for _ in 0..<400 {
            now = now + .milliseconds(10)
            for member in members.indices { turn(member) }
            for index in clients.indices {
                read(index, .max)
                if clients[index].isGone { resume(index) }
            }
        }
        for client in clients {
            #expect(client.wasSnapshot == nil && !client.isInside)
            guard client.receivedUpTo < reference.revision else { continue }
            for revision in (client.receivedUpTo + 1)...reference.revision {
                #expect(
                    client.parts.flatMap { reference.expected(revision, $0) }.isEmpty,
                    "\(revision) is missing")
            }
        }
        for member in members { falls += Int(member.watches.counters.fellBehind) }
        for index in clients.indices where !clients[index].isGone {
            members[clients[index].member].watches.remove(clients[index].token)
        }
        for var member in members {
            #expect(member.watches.isEmpty && member.watches.unsyncedCount == 0)
            member.step()
            #expect(member.watches.deadline == .never && member.watches.index.count == 0)
        }
    }
}

@Suite struct `watches under random operations` {
    @Test(arguments: 1...12 as ClosedRange<UInt64>) func `watch guarantees hold in random trials`(
        _ seed: UInt64
    ) throws {
        var trial = Trial(seed: seed)
        try trial.run()
        #expect(trial.resumes > 0)
    }

    @Test func `random trials cover compactions, lagging watches and snapshot installs`() throws {
        var (compactions, falls, installs) = (0, 0, 0)
        for seed in 101...104 as ClosedRange<UInt64> {
            var trial = Trial(seed: seed)
            try trial.run()
            compactions += trial.compactions
            falls += trial.falls
            installs += trial.installs
        }
        #expect(compactions > 0 && falls > 0 && installs > 0)
    }
}
