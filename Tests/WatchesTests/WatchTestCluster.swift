// A small simulated cluster for watch tests: one log, replicas that apply it at different times, clients with
// bounded socket buffers, and an independent reference log of all changes.

import JSON
import Primitives
import Store
import Testing
import Watches

/// A change to one key.
struct ExpectedEvent: Equatable, CustomStringConvertible {
    var key: String
    /// Nil if the key was deleted.
    var value: String?
    var createRevision: UInt64 = 0
    var version: UInt64 = 0
    /// The previous value, or nil if the key did not exist.
    var previous: String?

    var description: String { "\(key)=\(value ?? "-") (\(createRevision), \(version), \(previous ?? "-"))" }
}

/// The command log, with the changes of each revision.
struct ReferenceLog {
    private(set) var log: [Command] = []
    /// The changes of each revision from 2 on, in key order.
    private(set) var events: [[ExpectedEvent]] = []
    private var present: [String: (value: String, create: UInt64, version: UInt64)] = [:]

    var revision: UInt64 { UInt64(events.count) + 1 }

    mutating func append(_ operation: Operation, changes: [(key: String, value: String?)] = []) {
        let index = UInt64(log.count) + 1
        log.append(
            Command(
                requestID: RequestID(high: 1, low: index), time: WallTime(milliseconds: Int64(index)),
                operation: operation))
        var new: [ExpectedEvent] = []
        for (key, value) in changes.sorted(by: { $0.key < $1.key }) {
            let old = present[key]
            guard value != nil || old != nil else { continue }
            var event = ExpectedEvent(key: key, value: value, previous: old?.value)
            if let value {
                event.createRevision = old?.create ?? revision + 1
                event.version = (old?.version ?? 0) + 1
                present[key] = (value, event.createRevision, event.version)
            } else {
                present[key] = nil
            }
            new.append(event)
        }
        if !new.isEmpty { events.append(new) }
    }

    mutating func put(_ key: String, _ value: String) {
        append(
            .put(key: Array(key.utf8), value: Array(value.utf8), guard: nil, returnPrevious: false),
            changes: [(key, value)])
    }

    mutating func batch(_ puts: [(key: String, value: String)]) {
        append(
            .batch(
                puts.map { BatchPut(key: Array($0.key.utf8), value: Array($0.value.utf8)) }, createOnly: false
            ), changes: puts.map { ($0.key, $0.value) })
    }

    mutating func delete(_ key: String) {
        append(
            .delete(key: Array(key.utf8), guard: nil, returnPrevious: false, mustExist: false),
            changes: [(key, nil)])
    }

    mutating func delete(prefix: String) {
        append(
            .deleteRange(.prefix(Array(prefix.utf8))),
            changes: present.keys.filter { $0.hasPrefix(prefix) }.map { ($0, nil) })
    }

    mutating func compact(_ revision: UInt64) { append(.compact(Revision(revision))) }

    /// Returns the events of a revision that a watched range should receive.
    func expected(_ revision: UInt64, _ part: WatchRange) -> [ExpectedEvent] {
        guard revision > 1 else { return [] }  // The empty store.
        return events[Int(revision) - 2].filter { event in
            guard part.range.contains(event.key.utf8) else { return false }
            return part.only == nil || (part.only == .delete) == (event.value == nil)
        }
    }

    /// Returns the items of a range at a revision.
    func items(_ range: KeyRange, at revision: UInt64) -> [String: String] {
        var items: [String: String] = [:]
        for event in events.prefix(Int(revision) - 1).joined() where range.contains(event.key.utf8) {
            items[event.key] = event.value
        }
        return items
    }
}

/// One node: a keyspace and its watches.
struct Member {
    var keyspace: Keyspace
    var watches: WatchTable
    var effects: [WatchEffect] = []

    init(limits: WatchTable.Limits = WatchTable.Limits(), store: Store.Limits = Store.Limits()) {
        keyspace = Keyspace(limits: store)
        watches = WatchTable(limits: limits, at: .zero)
    }

    mutating func apply(_ log: [Command], upTo end: Int = .max) {
        while keyspace.appliedIndex.rawValue < min(UInt64(log.count), UInt64(clamping: end)) {
            let index = keyspace.appliedIndex.next
            _ = keyspace.apply(log[Int(index.rawValue) - 1], index: index, term: Term(1))
        }
    }

    /// Replaces the state with another node's checkpoint, as a node that is far behind does.
    mutating func install(_ other: Keyspace) throws {
        var writer = CheckpointWriter(other, cluster: ClusterID(99))
        var reader = CheckpointReader(limits: other.limits)
        while let part = writer.next() { try reader.receive(part) }
        keyspace = try reader.finish()
    }

    mutating func add(_ token: UInt64, _ request: WatchRequest, at now: Instant = .zero) {
        watches.add(
            token, request, in: keyspace, at: now, wall: WallTime(milliseconds: 0), into: &effects)
    }

    mutating func step(at now: Instant = .zero) {
        watches.step(
            keyspace, at: now, wall: WallTime(milliseconds: now.nanoseconds / 1_000_000), into: &effects)
    }

    /// Steps until no work remains at this time. Clients read all output immediately.
    mutating func settle(at now: Instant = .zero) -> [WatchEffect] {
        var all: [WatchEffect] = []
        for _ in 0..<100_000 {
            step(at: now)
            all += effects
            effects = []
            for token in watches.takeReportRequests() { #expect(watches.report(token, unsent: 0) == false) }
            if watches.deadline > now { return all }
        }
        Issue.record("it does not come to rest")
        return all
    }

    mutating func take() -> [WatchEffect] {
        defer { effects = [] }
        return effects
    }
}

extension WatchRequest {
    /// Creates a request for an NDJSON stream with one range.
    init(_ range: KeyRange, from start: Start = .now, _ change: (inout WatchRange) -> Void = { _ in }) {
        var part = WatchRange(range: range)
        change(&part)
        self.init(filter: WatchFilter(parts: [part], format: .lines), start: start)
    }

    static func prefix(_ prefix: String, from start: Start = .now) -> WatchRequest {
        WatchRequest(.prefix(Array(prefix.utf8)), from: start)
    }

    static func key(_ key: String, from start: Start = .now) -> WatchRequest {
        WatchRequest(.only(Array(key.utf8)), from: start)
    }
}

extension [WatchEffect] {
    /// Returns all bytes sent to one stream.
    func bytes(_ token: UInt64) -> [UInt8] {
        reduce(into: []) { bytes, effect in
            if case .send(token, let piece) = effect { bytes += piece }
        }
    }

    /// Returns the lines sent to one stream.
    func lines(_ token: UInt64) -> [JSONValue] {
        bytes(token).split(separator: UInt8(ascii: "\n")).map {
            (try? JSONValue(parsing: [UInt8]($0))) ?? .null
        }
    }

    /// Returns the revisions sent to one stream.
    func revisions(_ token: UInt64) -> [UInt64] { lines(token).compactMap { $0["revision"]?.unsigned } }

    var text: String {
        reduce(into: "") { text, effect in
            if case .send(_, let piece) = effect { text += String(decoding: piece, as: UTF8.self) }
        }
    }
}
