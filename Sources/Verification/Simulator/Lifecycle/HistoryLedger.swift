import Primitives
import Store

/// The ghost state (facts that only the checker knows) of the `lifecycle` profile, and its safety invariants
/// H1 to H4 and N1 to N3. A history is the log that begins with one bootstrap or restore of the cluster.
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
    /// Maps the origin of each restored state to the bootstrapped history from which that state descends.
    private var lineages: [UInt64: HistoryID] = [:]
    private var issued: [Number: HistoryStamp] = [:]
    private var greatestToken: [HistoryID: UInt64] = [:]
    /// For each history id, the greatest fencing token that its bootstrap and all restores of it had issued
    /// when the id was first proposed.
    private var tokenFloor: [HistoryID: UInt64] = [:]
    private var acknowledged: [HistoryID: Revision] = [:]

    private func lineage(of stamp: HistoryStamp) -> HistoryID? {
        stamp.origin.flatMap { lineages[$0] } ?? stamp.id
    }

    mutating func recordRestore(of backup: HistoryStamp, as restored: HistoryStamp) {
        if let origin = restored.origin { lineages[origin] = lineage(of: backup) }
    }

    /// Records that a node whose state has `stamp` has appended an entry that proposes `id` as the id of its
    /// history.
    mutating func recordProposal(of id: HistoryID, in stamp: HistoryStamp) {
        guard tokenFloor[id] == nil else { return }
        tokenFloor[id] = lineage(of: stamp).flatMap { greatestToken[$0] } ?? 0
    }

    /// Checks a node's state against invariants H1 to H3. `command` is the hash of the last applied entry, if
    /// that entry is a command. `earlier` is the history stamp that the same data directory had before.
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
        // After a restart a node may replay fewer entries than it had applied, so its stamp can temporarily
        // lack the history id.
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

    /// Checks a number that a node of the history `stamp` has returned to a client.
    mutating func checkNumber(_ value: UInt64, _ kind: NumberKind, in stamp: HistoryStamp) -> Violation? {
        func violation(_ invariant: String, _ text: String) -> Violation {
            Violation(
                invariant: invariant, details: "\(kind) \(value), issued in cluster history \(stamp), \(text)"
            )
        }
        guard value < 1 << 53 else { return violation("N3", "is not below 2^53") }
        // A bootstrapped cluster has no backups until it has a history id, so no restore can reissue the
        // numbers that it issued before then.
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

    /// The newest revision that a client has been given in a history.
    func acknowledgedRevision(in stamp: HistoryStamp) -> Revision {
        stamp.id.flatMap { acknowledged[$0] } ?? .zero
    }
}
