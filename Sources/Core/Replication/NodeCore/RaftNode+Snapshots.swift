import Consensus
public import Primitives

/// A snapshot that is being fetched.
struct SnapshotFetch: Sendable {
    var id: UInt64
    var reference: SnapshotReference
    /// When the fetch times out unless another part arrives.
    var deadline: Instant
    /// Whether any part has arrived.
    var hasBegun = false
    /// Whether all parts have arrived.
    var isComplete = false
    /// Whether the next part has yet to be requested.
    var needsNextRequest = false
}

/// How long a node waits for the next part of a snapshot before it restarts the fetch. The timeout doubles
/// after each fetch that received nothing, so that a slow link eventually succeeds.
struct FetchTimeout: Sendable {
    static let minimum = Instant.TimeAmount.seconds(5)
    /// The longest timeout. It equals the peer transport's request timeout.
    static let maximum = Instant.TimeAmount.seconds(30)

    private(set) var duration = minimum

    mutating func grow() { duration = min(duration * 2, Self.maximum) }
    mutating func reset() { duration = Self.minimum }
}

extension RaftNode {
    mutating func fetch(
        _ reference: SnapshotReference, from source: NodeID, _ now: Instant, _ wall: WallTime
    ) {
        guard linkIndex(source) != nil else { return step(.snapshotFailed(reference), now, wall) }
        if let fetching {
            if fetching.reference == reference { return }
            pending.append(.cancelFetch(id: fetching.id))
        }
        lastFetch += 1
        fetching = SnapshotFetch(id: lastFetch, reference: reference, deadline: now + fetchTimeout.duration)
        pending.append(.checkpoint(.beginReceiving(reference)))
        pending.append(.fetch(id: lastFetch, reference, from: source))
    }

    /// Handles a received part of a snapshot.
    mutating func handlePart(_ id: UInt64, offset: UInt64, _ bytes: [UInt8], isLast: Bool, _ now: Instant) {
        guard let fetch = fetching, fetch.id == id else { return }
        // After the last part has arrived, only local disk work remains, so the fetch can't time out.
        fetching?.hasBegun = true
        fetching?.isComplete = isLast
        fetching?.needsNextRequest = !isLast
        fetching?.deadline = isLast ? .never : now + fetchTimeout.duration
        pending.append(
            .checkpoint(.receive(fetch.reference, offset: offset, bytes: bytes, isLast: isLast)))
    }

    /// Returns the ID of the snapshot fetch whose next part should be requested now, if any. While disk
    /// writes lag behind the download, the fetch and its timeout are paused.
    public mutating func paceFetch(isDiskBehind: Bool, at now: Instant) -> UInt64? {
        guard let fetch = fetching, fetch.needsNextRequest else { return nil }
        fetching?.needsNextRequest = isDiskBehind
        fetching?.deadline = isDiskBehind ? .never : now + fetchTimeout.duration
        return isDiskBehind ? nil : fetch.id
    }

    /// Aborts a fetch that has timed out, because the request or its response was probably lost. The leader
    /// will send the snapshot reference again.
    mutating func expireFetch(_ now: Instant, _ wall: WallTime) {
        guard let fetch = fetching, fetch.deadline <= now else { return }
        // Lengthen the timeout only if no part arrived, because the link may be slow. If parts did arrive,
        // the likely cause is a lost message.
        if !fetch.hasBegun { fetchTimeout.grow() }
        fetching = nil
        pending.append(.cancelFetch(id: fetch.id))
        step(.snapshotFailed(fetch.reference), now, wall)
    }

    private mutating func endFetch(of reference: SnapshotReference) {
        // End the fetch only if it is for this snapshot. A newer fetch may have started, and Raft still needs
        // its result.
        guard let fetch = fetching, fetch.reference == reference else { return }
        if !fetch.isComplete { pending.append(.cancelFetch(id: fetch.id)) }
        fetching = nil
    }

    mutating func handle(_ report: CheckpointReport, _ now: Instant, _ wall: WallTime) {
        switch report {
        case .written(let reference, let cutBelow, _, _):
            pending.append(.log(.compact(below: cutBelow, reference)))
        case .failed: step(.checkpointFailed, now, wall)
        case .damaged(let position, _): step(.checkpointDamaged(position), now, wall)
        case .snapshotLoaded(let keyspace, let reference):
            endFetch(of: reference)
            fetchTimeout.reset()
            step(.snapshotLoaded(keyspace, reference), now, wall)
        case .snapshotFailed(let reference, _):
            endFetch(of: reference)
            step(.snapshotFailed(reference), now, wall)
        case .snapshotStored: break  // The code that drives this node loads the stored snapshot.
        case .part: break  // The code that drives this node sends the checkpoint part to the peer.
        }
    }
}
