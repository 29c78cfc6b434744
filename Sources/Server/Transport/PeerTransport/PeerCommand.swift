public import Primitives

/// A replica's command to its `GroupTransport`.
public enum PeerCommand: Sendable {
    /// POSTs a batch of frames to a peer. It results in exactly one
    /// ``PeerReport/responded(peer:batch:status:body:)`` or
    /// ``PeerReport/failed(peer:batch:reason:reached:)``.
    case send(peer: NodeID, batch: UInt64, url: String, body: [UInt8])
    /// GETs at most `limit` bytes of a peer's large resource from `offset`, in ranges of up to
    /// `PeerLimits.fetchChunk` bytes. The fetch pauses after each range.
    case fetch(id: UInt64, peer: NodeID, url: String, offset: UInt64, limit: UInt64)
    /// Requests the next range of a paused fetch. The command is ignored if no paused fetch has this ID.
    case continueFetch(id: UInt64)
    /// Cancels a fetch without a report. Unknown IDs are ignored.
    case cancelFetch(id: UInt64)
    /// Drops a peer's connections, queue, addresses and state. Its pending batches are reported as failed.
    case forget(NodeID)
    /// Replaces the header lines of all further requests.
    case setHeaders(headers: [String])
}

/// The result of a ``PeerCommand``.
public enum PeerReport: Sendable, Equatable {
    /// The peer responded, with any status.
    case responded(peer: NodeID, batch: UInt64, status: Int, body: [UInt8])
    /// No response arrived. `reached` is false only if the peer certainly received no part of the request, so
    /// that a retry can't apply it twice.
    case failed(peer: NodeID, batch: UInt64, reason: String, reached: Bool)
    /// The next bytes of a fetch, starting at `offset` in the resource.
    case fetched(id: UInt64, offset: UInt64, bytes: [UInt8], isLast: Bool)
    /// A fetch failed. The bytes reported so far are valid, and a new fetch may resume after them.
    case fetchFailed(id: UInt64, reason: String)
}
