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
    func fault(_ kind: DrillKind, leader: String, for span: Instant.TimeAmount) -> DrillFault {
        let others = voters.filter { $0 != leader }
        let other = others.first ?? leader
        // Give the fault a TTL, so that it expires shortly after the drill even if the drill cannot remove
        // it.
        let ttl = Self.milliseconds(span + .seconds(10))
        switch kind {
        case .leaderLoss: return pause(leader, "\(leader), the leader, is paused", span)
        case .followerLoss: return pause(other, "\(other), a follower, is paused", span)
        case .partition:
            let few = [leader] + others.prefix((voters.count - 1) / 2 - 1)
            let rest = others.filter { !few.contains($0) }
            return DrillFault(
                summary: "\(few.joined(separator: " and ")) can't reach \(rest.joined(separator: " and "))",
                call: .json(
                    "/faults/partition", method: "POST", ttl,
                    #"{"groups":[\#(Self.list(few)),\#(Self.list(rest))]}"#), recovery: .heal)
        case .oneWay:
            return DrillFault(
                summary: "\(other) receives nothing from \(leader), the leader",
                call: .json(
                    "/faults/partition", method: "POST", ttl,
                    #"{"from":\#(Self.list([leader])),"to":\#(Self.list([other]))}"#), recovery: .heal)
        case .slowLinks:
            return DrillFault(
                summary: "messages between nodes take 50 ms longer",
                call: .json("/faults/links/*/*", method: "PUT", ttl, #"{"delay_ms":50}"#), recovery: .heal)
        case .lossyLinks:
            return DrillFault(
                summary: "30% of messages between nodes are lost",
                call: .json("/faults/links/*/*", method: "PUT", ttl, #"{"drop":0.3}"#), recovery: .heal)
        case .slowDisk:
            return DrillFault(
                summary: "the disk of \(leader), the leader, takes 300 ms longer for each write",
                call: ParleyRequest(
                    "POST", "/faults/nodes/\(percentEncoded(Array(leader.utf8)))/disk",
                    query: [("delay", "300ms"), ("ttl", ttl)], body: []), recovery: .heal)
        case .overload:
            return DrillFault(
                summary:
                    "\(ListFlood.connections) connections flood \(leader), the leader, with sorted lists",
                call: ListFlood.setup, recovery: .endFlood(of: leader))
        case .handOver:
            return DrillFault(
                summary: "\(leader) transfers leadership to \(other)",
                call: ParleyRequest("POST", "/leader/transfer", query: [("to", other)], body: []),
                recovery: .nothing)
        }
    }

    private func pause(_ name: String, _ summary: String, _ span: Instant.TimeAmount) -> DrillFault {
        let path = "/faults/nodes/\(percentEncoded(Array(name.utf8)))/pause"
        return DrillFault(
            summary: summary,
            call: ParleyRequest("POST", path, query: [("for", Self.milliseconds(span))], body: []),
            recovery: .wait(for: name))
    }

    private static func milliseconds(_ span: Instant.TimeAmount) -> String { "\(span.milliseconds)ms" }

    private static func list(_ names: [String]) -> String {
        var json = JSONWriter()
        json.beginArray()
        for name in names { json.string(name) }
        json.endArray()
        return String(decoding: json.take(), as: UTF8.self)
    }
}

/// One injected fault.
struct DrillFault: Sendable {
    enum Recovery: Sendable {
        /// Delete the fault by its id.
        case heal
        /// A paused node cannot receive requests, so wait until the pause expires.
        case wait(for: String)
        /// The drill floods this node itself, and then deletes its keys.
        case endFlood(of: String)
        /// There is nothing to undo.
        case nothing
    }

    var summary: String
    var call: ParleyRequest
    var recovery: Recovery
}

extension ParleyRequest {
    fileprivate static func json(_ path: String, method: String, _ ttl: String, _ body: String)
        -> ParleyRequest
    {
        ParleyRequest(
            method, path, query: [("ttl", ttl)], headers: [("Content-Type", "application/json")],
            body: Array(body.utf8))
    }
}
