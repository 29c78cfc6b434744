// The binary encoding of membership messages. The layout is described in this module's documentation.

internal import Primitives

/// A SWIM message, without its piggybacked updates.
struct MembershipMessage: Equatable, Sendable {
    enum Body: Equatable, Sendable {
        /// A direct probe.
        case ping(UInt32)
        /// Asks the receiver to probe the given node on the sender's behalf.
        case pingRequest(UInt32, NodeID)
        /// Confirms that the given node is alive. That node is either the sender itself or the target of an
        /// indirect probe.
        case ack(UInt32, NodeID)
        /// The sender is alive, but has no ack yet from the target of the indirect probe.
        case nack(UInt32, NodeID)
        /// Carries only updates, and gets no reply.
        case gossip

        var isPing: Bool { if case .ping = self { true } else { false } }
    }

    var body: Body
    /// The sender's incarnation.
    var incarnation: Incarnation
    var isLeaving: Bool
    /// The sender's local health score.
    var health: UInt8
    /// The length of the sender's last process pause in milliseconds, or zero if there was none recently.
    var paused: UInt64

    func encode(into writer: inout ByteWriter) {
        let (kind, sequence, target): (MembershipMessageKind, UInt32?, NodeID?) =
            switch body {
            case .ping(let sequence): (.ping, sequence, nil)
            case .pingRequest(let sequence, let target): (.pingRequest, sequence, target)
            case .ack(let sequence, let target): (.ack, sequence, target)
            case .nack(let sequence, let target): (.nack, sequence, target)
            case .gossip: (.tell, nil, nil)
            }
        writer.byte(kind.rawValue)
        writer.varint(incarnation.process)
        writer.varint(UInt64(incarnation.refutation))
        writer.bool(isLeaving)
        writer.byte(health)
        writer.varint(paused)
        if let sequence { writer.fixed(sequence) }
        if let target { writer.counter(target) }
    }

    init(body: Body, incarnation: Incarnation, isLeaving: Bool, health: UInt8, paused: UInt64) {
        self.body = body
        self.incarnation = incarnation
        self.isLeaving = isLeaving
        self.health = health
        self.paused = paused
    }

    init(from reader: inout ByteReader) throws(ByteReaderError) {
        guard let kind = MembershipMessageKind(rawValue: try reader.byte()) else { throw .malformed }
        incarnation = try Incarnation(from: &reader)
        isLeaving = try reader.bool()
        health = try reader.byte()
        paused = try reader.varint()
        switch kind {
        case .ping: body = .ping(try reader.fixed())
        case .pingRequest: body = .pingRequest(try reader.fixed(), try reader.counter())
        case .ack: body = .ack(try reader.fixed(), try reader.counter())
        case .nack: body = .nack(try reader.fixed(), try reader.counter())
        case .tell: body = .gossip
        }
    }
}

extension Incarnation {
    /// Decodes an incarnation. Rejects the maximum refutation count, because the member could not refute such
    /// an update with a higher count.
    init(from reader: inout ByteReader) throws(ByteReaderError) {
        let process = try reader.varint()
        guard let refutation = UInt32(exactly: try reader.varint()), refutation < .max else {
            throw .malformed
        }
        self.init(process: process, refutation: refutation)
    }
}

extension GossipUpdate {
    func encode(into writer: inout ByteWriter) {
        writer.counter(member)
        writer.byte(state.rawValue)
        writer.varint(incarnation.process)
        writer.varint(UInt64(incarnation.refutation))
        writer.counter(source)
    }

    init(from reader: inout ByteReader) throws(ByteReaderError) {
        member = try reader.counter()
        guard let state = MemberState(rawValue: try reader.byte()) else { throw .malformed }
        self.state = state
        incarnation = try Incarnation(from: &reader)
        source = try reader.counter()
    }
}
