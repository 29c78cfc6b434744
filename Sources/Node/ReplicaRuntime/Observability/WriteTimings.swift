// Write latency breakdown for `?explain`. Writes without `?explain` are not timed: callers check `isEmpty`
// before reading the clock.
import API
import Consensus
import Primitives
import Replication
import Store

/// The timings of the writes in flight that asked for an explanation.
struct WriteTimings {
    /// The timestamps of one write.
    struct Times {
        var arrived: Instant
        /// When the write was last submitted to the local disk and the peers, or forwarded to the leader.
        var sent: Instant?
        /// Whether the write was forwarded to the leader.
        var isForwarded = false
        /// The sequence number of the write-ahead log batch that contains the write, if this node is the
        /// leader.
        var sequence: UInt64?
        /// When the write became durable in this node's write-ahead log.
        var durable: Instant?
        /// The write's index in this node's log.
        var index: LogIndex?
        /// When this node learned that the write was committed.
        var committed: Instant?
    }

    private var byRequest: [RequestID: Times] = [:]

    /// Whether no write is being timed.
    var isEmpty: Bool { byRequest.isEmpty }

    /// Starts timing a client's write.
    mutating func begin(_ id: RequestID, at now: Instant) { byRequest[id] = Times(arrived: now) }

    /// Records that entries were submitted to the local disk: this node's own proposals if it is the leader,
    /// or else entries received from the leader.
    mutating func recordPersist(_ persist: Persist, isLeader: Bool, at now: Instant) {
        for entry in persist.entries where entry.kind == .command {
            guard let id = Command.requestID(of: entry.payload), var times = byRequest[id] else { continue }
            if isLeader { times = Times(arrived: times.arrived, sent: now, sequence: persist.sequence) }
            times.index = entry.index
            times.committed = nil
            byRequest[id] = times
        }
    }

    /// Records writes forwarded to the leader.
    mutating func recordForward(_ forward: Forward, at now: Instant) {
        for id in forward.requests {
            guard let times = byRequest[id] else { continue }
            byRequest[id] = Times(arrived: times.arrived, sent: now, isForwarded: true)
        }
    }

    /// Records that all write-ahead log batches up to this sequence number are durable on this node.
    mutating func recordDurable(_ sequence: UInt64, at now: Instant) {
        for (id, times) in byRequest {
            guard let persistSequence = times.sequence, persistSequence <= sequence, times.durable == nil
            else { continue }
            byRequest[id]?.durable = now
        }
    }

    /// Records that everything up to this index is committed.
    mutating func recordCommit(_ commit: LogIndex, at now: Instant) {
        for (id, times) in byRequest {
            guard let index = times.index, index <= commit, times.committed == nil else { continue }
            byRequest[id]?.committed = now
        }
    }

    /// Stops timing a write and returns its timestamps.
    mutating func finish(_ id: RequestID) -> Times? { byRequest.removeValue(forKey: id) }
}

extension WriteTimings.Times {
    typealias Stage = ResponseContext.Explanation.Stage

    /// Returns the write's timed stages. They are consecutive, except that `fsync` overlaps `replicate`. For
    /// a forwarded write, the time until this node learns of the commit is a single stage.
    ///
    /// `committed` is the commit time to use if none was recorded; nil if the write is not known to be
    /// committed.
    func stages(committed lastCommit: Instant?, answered: Instant) -> [Stage] {
        var stages: [Stage] = []
        func add(_ name: String, from start: Instant, to end: Instant?) {
            if let end { stages.append(Stage(name: name, duration: end - start)) }
        }
        add("queue", from: arrived, to: sent)
        if let sent {
            let committed = committed ?? lastCommit
            if isForwarded {
                add("forward", from: sent, to: committed)
            } else {
                add("fsync", from: sent, to: durable)
                add("replicate", from: sent, to: committed)
            }
            if let committed { add("apply", from: committed, to: answered) }
        }
        add("total", from: arrived, to: answered)
        return stages
    }
}
