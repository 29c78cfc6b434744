// Carries probes between the leader and its peers, outside the log.

import Consensus
package import Primitives
package import Store

/// The outcome of a probe.
package struct ProbeResult: FieldCodable, Equatable {
    package enum Kind: UInt8, StringEnumValue {
        case passing = 1, warning, critical
        /// The node may not connect to the target.
        case blocked
        /// The node itself failed, which says nothing about the target.
        case aborted
        /// The target is on the loopback interface of a node that does not respond.
        case unreachable
    }

    package static let blocked: ProbeResult = ProbeResult(.blocked, "the address is not in --check-networks")
    package static let aborted: ProbeResult = ProbeResult()

    package var kind: Kind = .aborted
    package var output: String = ""

    package init() {}

    package init(_ kind: Kind, _ output: String) {
        self.kind = kind
        self.output = output
    }

    var isSuccess: Bool { kind == .passing || kind == .warning }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind)
        try f.hidden(&output)
    }
}

/// The leader's request for a probe, or the response to it.
package struct ProbeMessage: FieldCodable, Equatable {
    package var id: UInt64 = 0
    /// Nil in a response. The whole definition is sent, because the peer may not have applied it yet.
    package var request: CheckDefinition?
    package var result: ProbeResult = .aborted

    package init() {}

    package init(id: UInt64, request: CheckDefinition? = nil, result: ProbeResult = .aborted) {
        self.id = id
        self.request = request
        self.result = result
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&request)
        try f.hidden(&result)
    }
}

extension RaftNode {
    private static let maxProbeMessages: Int = 1_024

    package mutating func sendProbeMessage(
        _ message: ProbeMessage, to peer: NodeID, at now: Instant, wall: WallTime
    ) {
        var writer: ByteWriter = ByteWriter()
        message.encode(into: &writer)
        send(.probe(writer.take()), to: peer, at: now, wall: wall)
    }

    mutating func receiveProbeMessage(_ bytes: [UInt8], from sender: NodeID) {
        var reader: ByteReader = ByteReader(bytes[...])
        guard probeMessages.count < Self.maxProbeMessages, let message = try? ProbeMessage(reading: &reader)
        else { return }
        if let check = message.request {
            guard sender == replica.raft.leader, check.isActive, check.validationError == nil else { return }
        }
        probeMessages.append((message, sender))
    }

    package mutating func takeProbeMessages() -> [(message: ProbeMessage, sender: NodeID)] {
        Swift.exchange(&probeMessages, with: [])
    }
}
