import Primitives
import Store

/// The ghost state (facts that only the checker knows) of a ``ProcessSimulation``, and its safety invariants
/// H1 to H4 and N1 to N3. Each bootstrap or restore of the cluster begins a separate log history, which has
/// its own random history ID.
struct HistoryLedger {
    /// The kinds of numbers that are issued to clients. Numbers must be unique within each kind.
    enum NumberKind { case revision, fencingToken, lease, task, claim, message, receipt }

    private struct EntryKey: Hashable {
        let history: HistoryID
        let index: LogIndex
    }

    private struct Number: Hashable {
        let lineage: HistoryID
        let kind: NumberKind
        let value: UInt64
    }

    /// Whether a wall clock was ever wrong by more than the usual skew.
    var hadWrongClock = false

    private var stamps: [HistoryID: HistoryStamp] = [:]
    private var digestAt: [EntryKey: UInt64] = [:]
    private var digestAfterCommand: [UInt64: (digest: UInt64, stamp: HistoryStamp)] = [:]
    /// Maps the digest of each restored state (`origin`) to the history ID of the originally bootstrapped
    /// cluster that the state descends from.
    private var lineages: [UInt64: HistoryID] = [:]
    private var issued: [Number: HistoryStamp] = [:]
    private var greatestToken: [HistoryID: UInt64] = [:]
    /// For each history ID (the random identity of a bootstrap or restore), the greatest fencing token that
    /// the cluster had issued, across all restores, before that ID was proposed. Tokens issued under the ID
    /// must be greater.
    private var tokenFloor: [HistoryID: UInt64] = [:]
    private var acknowledged: [HistoryID: Revision] = [:]

    private func lineage(of stamp: HistoryStamp) -> HistoryID? {
        stamp.origin.flatMap { lineages[$0] } ?? stamp.id
    }

    mutating func recordRestore(of backup: HistoryStamp, as restored: HistoryStamp) {
        if let origin = restored.origin { lineages[origin] = lineage(of: backup) }
    }

    /// Records that a node has appended a log entry that proposes `id` as the history ID (the cluster's
    /// random identity). `stamp` identifies the bootstrap or restore that the node's state comes from.
    mutating func recordProposal(of id: HistoryID, in stamp: HistoryStamp) {
        guard tokenFloor[id] == nil else { return }
        tokenFloor[id] = lineage(of: stamp).flatMap { greatestToken[$0] } ?? 0
    }

    /// Checks that a node's state agrees with other nodes of the same bootstrap or restore, which `stamp`
    /// identifies (invariants H1 to H3). `command` is the hash of the last applied entry, if it is a command.
    /// `earlier` is the data directory's previous stamp.
    mutating func checkState(
        _ stamp: HistoryStamp, at index: LogIndex, digest: UInt64, command: UInt64?, earlier: HistoryStamp,
        of node: String
    ) -> Violation? {
        func violation(_ invariant: String, _ text: String) -> Violation {
            Violation(
                invariant: invariant,
                details: "\(node), at log index \(index) of cluster history \(stamp), \(text)")
        }
        if let command {
            if let first = digestAfterCommand[command], first.digest != digest {
                return violation(
                    "H1",
                    "applied a command that produced a different state in cluster history \(first.stamp)")
            }
            digestAfterCommand[command] = (digest, stamp)
        }
        // A missing history ID (the cluster's random identity) does not count as a change: a restarted node
        // may not yet have reapplied the entry that assigns it.
        let isSame =
            stamp.origin == earlier.origin && (earlier.id == nil || (stamp.id ?? earlier.id) == earlier.id)
        guard isSame || earlier == HistoryStamp() else {
            return violation(
                "H1", "has overwritten its own data, which belonged to cluster history \(earlier)")
        }
        guard let id = stamp.id else { return nil }
        if let first = stamps.updateValue(stamp, forKey: id), first != stamp {
            return violation("H3", "uses the same history id as the different cluster history \(first)")
        }
        if let first = digestAt.updateValue(digest, forKey: EntryKey(history: id, index: index)),
            first != digest
        {
            return violation("H2", "has a different state than another replica at the same index")
        }
        return nil
    }

    /// Checks that a number returned to a client, such as a revision or fencing token, is unique and in range
    /// (invariants N1 to N3). `stamp` identifies the bootstrap or restore of the node that issued it.
    mutating func checkNumber(_ value: UInt64, _ kind: NumberKind, in stamp: HistoryStamp) -> Violation? {
        func violation(_ invariant: String, _ text: String) -> Violation {
            Violation(
                invariant: invariant, details: "\(kind) \(value), issued in cluster history \(stamp), \(text)"
            )
        }
        guard value < 1 << 53 else { return violation("N3", "is not below 2^53") }
        // Skip numbers issued before the cluster got its history ID (its random identity). No backup exists
        // that early, so no restore can reissue them.
        guard let lineage = lineage(of: stamp) else { return nil }
        if let first = issued.updateValue(stamp, forKey: Number(lineage: lineage, kind: kind, value: value)) {
            return violation("N1", "was already issued in history \(first)")
        }
        guard let id = stamp.id else {
            return violation("N1", "was issued before the restore advanced the counters")
        }
        if kind == .revision { acknowledged[id] = max(acknowledged[id] ?? .zero, Revision(value)) }
        guard kind == .fencingToken else { return nil }
        greatestToken[lineage] = max(greatestToken[lineage] ?? 0, value)
        guard let floor = tokenFloor[id], value <= floor, !hadWrongClock else { return nil }
        return violation(
            "N2", "is not greater than fencing token \(floor), which was issued before the restore")
    }

    /// Returns the newest revision acknowledged to a client by the cluster with the history ID (random
    /// identity) in `stamp`.
    func acknowledgedRevision(in stamp: HistoryStamp) -> Revision {
        stamp.id.flatMap { acknowledged[$0] } ?? .zero
    }
}
