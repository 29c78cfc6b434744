import Primitives

/// A leader's replication state for one peer.
///
/// ```
///           rejected, unreachable, timeout
///        ┌──────────────────────────────────┐
///        ▼                                  │
///      probe ──────── matched ─────────▶ replicate
///        │  ▲                               ▲
///        │  └── timeout ──┐                 │
///        └─ log too short ─▶ snapshot ─ matched
/// ```
struct Progress: Sendable {
    let id: NodeID
    var isLearner: Bool
    private(set) var state = PeerView.State.probe
    /// The peer's match index. It never decreases within a term (thesis, figure 3.1), unless the peer has
    /// lost its disk.
    private(set) var match = LogIndex.zero
    /// The index of the next entry to send. Invariant: `match < next`.
    private(set) var next: LogIndex
    private(set) var window = Inflights()
    /// The highest commit index sent to the peer, whether or not it arrived.
    var commitSent = LogIndex.zero
    /// The latest ReadIndex heartbeat round that the peer has acknowledged.
    private(set) var round: UInt64 = 0
    /// Whether the peer's last heartbeat response echoed a ReadIndex round number. A peer that abstains (may
    /// have lost state, so counts in no quorum) omits the number.
    private(set) var confirmsRounds = false
    private(set) var lastContact: Instant?
    /// The start of the current wait for a response: when the oldest unacknowledged append or snapshot
    /// reference was sent, or when the last response arrived. Nil if nothing is in flight.
    private(set) var awaitingSince: Instant?
    /// The number of consecutive response timeouts.
    private var retries = 0

    init(id: NodeID, isLearner: Bool, next: LogIndex) {
        self.id = id
        self.isLearner = isLearner
        self.next = next
    }

    /// Records a response from the peer in this term.
    mutating func recordContact(at now: Instant) { lastContact = now }

    /// Records the peer's response to a heartbeat of `round`.
    mutating func acknowledged(round acknowledgedRound: UInt64) {
        round = max(round, acknowledgedRound)
        confirmsRounds = acknowledgedRound > 0
    }

    /// Records that a probe was sent. Nothing more is sent until the peer responds.
    mutating func sentProbe(at now: Instant) { awaitingSince = now }

    /// Records that the entries in `next..<end` were sent to the peer.
    mutating func sent(upTo end: LogIndex, bytes: Int, sizeIsKnown: Bool, at now: Instant) {
        window.add(last: end.previous, bytes: bytes, sizeIsKnown: sizeIsKnown)
        next = end
        if awaitingSince == nil { awaitingSince = now }
    }

    /// Records that a snapshot reference was sent. Replication resumes after its index.
    mutating func sentSnapshot(at index: LogIndex, now: Instant) {
        state = .snapshot
        window.clear()
        next = max(match, index).next
        awaitingSince = now
    }

    /// Records that the peer's log matches up to `index`. `isInLog` is whether the leader's log still covers
    /// that index. Returns whether the match index advanced.
    mutating func matched(_ index: LogIndex, isInLog: Bool, at now: Instant) -> Bool {
        var advanced = index > match
        if isPlanted(.matchGoesBack) { advanced = true }
        if advanced { match = index }
        switch state {
        case .probe where index.next >= next || advanced, .snapshot where isInLog:
            state = .replicate
            window.clear()
            next = match.next
        case .probe, .snapshot:
            next = max(next, match.next)
            return advanced
        case .replicate:
            if advanced && window.hasUnknownSize {
                // The entries' sizes were unknown, so Raft's caller may have sent only some of them. Resume
                // right after the match index.
                window.clear()
                next = match.next
            } else {
                window.free(upTo: match)
                next = max(next, match.next)
            }
        }
        retries = 0
        awaitingSince = window.isEmpty ? nil : now
        return advanced
    }

    /// Handles the peer's rejection of the append that followed index `previous`, by probing again from index
    /// `retry`. Stale rejections are ignored.
    mutating func rejected(previous: LogIndex, retry: LogIndex) {
        switch state {
        case .probe where previous.next == next && previous > match, .replicate where previous > match:
            probe(from: max(match.next, min(retry, previous)))
            retries = 0
        case .probe, .replicate, .snapshot: break
        }
    }

    /// Restarts replication to a peer that may have lost acknowledged entries. If the peer's report is stale,
    /// the only cost is one extra probe.
    mutating func lostState(previous: LogIndex, retry: LogIndex) {
        // `retry` is never before the leader's first entry, so it misses a loss of only compacted entries.
        guard match >= min(previous, retry) else { return }
        match = .zero
        commitSent = .zero
        retries = 0
        probe(from: retry)
    }

    /// Records that the peer is unreachable and treats the appends in flight as lost. The peer's next
    /// response starts a probe.
    mutating func unreachable() {
        if state == .replicate { probe(from: match.next) }
        awaitingSince = Instant(nanoseconds: .min / 2)
    }

    /// Treats the appends in flight as lost if no response arrived in time. `timeout` is the initial wait,
    /// which doubles with each retry, up to three times.
    mutating func retryIfTimedOut(_ timeout: Instant.TimeAmount, at now: Instant) {
        guard let awaitingSince, now - awaitingSince >= timeout * (1 << min(retries, 3)) else { return }
        retries += 1
        // In the probe and snapshot states the peer may already have everything before `next`, so `next` is a
        // better guess than `match`.
        probe(from: state == .replicate ? match.next : next)
    }

    private mutating func probe(from index: LogIndex) {
        state = .probe
        window.clear()
        next = index
        awaitingSince = nil
    }
}

extension Progress {
    /// The appends in flight to a peer, oldest first.
    struct Inflights: Sendable {
        private var slots: [(last: LogIndex, bytes: Int)] = []
        private var head = 0
        private(set) var bytes = 0
        /// Whether an append in flight has an unknown size. Raft's caller may have sent only some of that
        /// append's entries.
        private(set) var hasUnknownSize = false

        var isEmpty: Bool { head == slots.count }
        var count: Int { slots.count - head }

        mutating func add(last: LogIndex, bytes: Int, sizeIsKnown: Bool) {
            if head >= 32 {
                slots.removeFirst(head)
                head = 0
            }
            slots.append((last, bytes))
            self.bytes += bytes
            if !sizeIsKnown { hasUnknownSize = true }
        }

        mutating func free(upTo index: LogIndex) {
            while head < slots.count, slots[head].last <= index {
                bytes -= slots[head].bytes
                head += 1
            }
            if isEmpty { clear() }
        }

        mutating func clear() {
            slots.removeAll(keepingCapacity: true)
            head = 0
            bytes = 0
            hasUnknownSize = false
        }
    }
}
