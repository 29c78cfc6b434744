// The requests that inject each drill's fault, and how the fault is undone.

import Commands
import JSON
import ParleyClient
import Primitives

/// The cluster under test.
struct DrillCluster: Sendable {
    struct Node: Sendable {
        var name: String
        var endpoint: Endpoint
    }

    /// All members.
    var nodes: [Node]
    /// The names of the voters.
    var voters: [String]

    /// Returns the fault for a drill, given the current leader.
    func deed(_ kind: DrillKind, leader: String, for span: Instant.Span) -> DrillDeed {
        let others = voters.filter { $0 != leader }
        let other = others.first ?? leader
        // The fault expires shortly after the drill, in case the drill cannot remove it.
        let life = Self.milliseconds(span + .seconds(10))
        switch kind {
        case .leaderLoss: return pause(leader, "\(leader), the leader, is paused", span)
        case .followerLoss: return pause(other, "\(other), a follower, is paused", span)
        case .partition:
            let few = [leader] + others.prefix((voters.count - 1) / 2 - 1)
            let rest = others.filter { !few.contains($0) }
            return DrillDeed(
                words: "\(few.joined(separator: " and ")) can't reach \(rest.joined(separator: " and "))",
                call: .json(
                    "/faults/partition", method: "POST", life,
                    #"{"groups":[\#(Self.list(few)),\#(Self.list(rest))]}"#), undoing: .heal)
        case .oneWay:
            return DrillDeed(
                words: "\(other) receives nothing from \(leader), the leader",
                call: .json(
                    "/faults/partition", method: "POST", life,
                    #"{"from":\#(Self.list([leader])),"to":\#(Self.list([other]))}"#), undoing: .heal)
        case .slowLinks:
            return DrillDeed(
                words: "messages between nodes take 50 ms longer",
                call: .json("/faults/links/*/*", method: "PUT", life, #"{"delay_ms":50}"#), undoing: .heal)
        case .lossyLinks:
            return DrillDeed(
                words: "30% of messages between nodes are lost",
                call: .json("/faults/links/*/*", method: "PUT", life, #"{"drop":0.3}"#), undoing: .heal)
        case .slowDisk:
            return DrillDeed(
                words: "the disk of \(leader), the leader, takes 300 ms longer for each write",
                call: Call(
                    "POST", "/faults/nodes/\(percentEncoded(Array(leader.utf8)))/disk",
                    query: [("delay", "300ms"), ("ttl", life)], body: []), undoing: .heal)
        case .handOver:
            return DrillDeed(
                words: "\(leader) transfers leadership to \(other)",
                call: Call("POST", "/leader/transfer", query: [("to", other)], body: []), undoing: .nothing)
        }
    }

    private func pause(_ name: String, _ words: String, _ span: Instant.Span) -> DrillDeed {
        let path = "/faults/nodes/\(percentEncoded(Array(name.utf8)))/pause"
        return DrillDeed(
            words: words, call: Call("POST", path, query: [("for", Self.milliseconds(span))], body: []),
            undoing: .wait(for: name))
    }

    private static func milliseconds(_ span: Instant.Span) -> String { "\(span.milliseconds)ms" }

    private static func list(_ names: [String]) -> String {
        var json = JSONWriter()
        json.beginArray()
        for name in names { json.string(name) }
        json.endArray()
        return String(decoding: json.take(), as: UTF8.self)
    }
}

/// One injected fault.
struct DrillDeed: Sendable {
    enum Undoing: Sendable {
        /// Delete the fault by its id.
        case heal
        /// A paused node cannot receive requests, so wait until the pause expires.
        case wait(for: String)
        /// There is nothing to undo.
        case nothing
    }

    var words: String
    var call: Call
    var undoing: Undoing
}

extension Call {
    fileprivate static func json(_ path: String, method: String, _ life: String, _ body: String) -> Call {
        Call(
            method, path, query: [("ttl", life)], fields: [("Content-Type", "application/json")],
            body: Array(body.utf8))
    }
}
