import Consensus
import Primitives

/// Holds back appends from the entry cache while earlier ones are read from disk. The follower would reject
/// them, which empties its pipeline just before it has caught up.
struct AppendSequencer: Sendable {
    private struct Peer {
        var reads: Int = 0
        var held: [Message] = []
    }

    /// A full pipeline. More appends mean that the disk has stalled.
    static let maxHeld: Int = 64

    private var peers: [NodeID: Peer] = [:]

    var isIdle: Bool { peers.isEmpty }

    mutating func beginRead(for peer: NodeID) { peers[peer, default: Peer()].reads += 1 }

    /// Returns the messages to send after the entries that were read.
    mutating func endRead(for peer: NodeID) -> [Message] {
        peers[peer]?.reads -= 1
        return peers[peer]?.reads == 0 ? peers.removeValue(forKey: peer)?.held ?? [] : []
    }

    /// Returns false if the message must be sent now.
    mutating func hold(_ message: Message) -> Bool {
        guard case .append = message.body, let count = peers[message.to]?.held.count, count < Self.maxHeld
        else { return false }
        peers[message.to]?.held.append(message)
        return true
    }
}
