import Primitives
import Store

/// The ghost state of the `lifecycle` profile, and its safety invariants H1 to H4 and N1 to N3.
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
    /// The bootstrap that each restored state descends from, by its origin.
    private var lineages: [UInt64: HistoryID] = [:]
    private var issued: [Number: HistoryStamp] = [:]
    private var greatestToken: [HistoryID: UInt64] = [:]
    /// The greatest fencing token of the lineage when an identity was first proposed.
    private var tokenFloor: [HistoryID: UInt64] = [:]
    private var acknowledged: [HistoryID: Revision] = [:]

    private func lineage(of stamp: HistoryStamp) -> HistoryID? {
        stamp.origin.flatMap { lineages[$0] } ?? stamp.id
    }

    mutating func recordRestore(of backup: HistoryStamp, as restored: HistoryStamp) {
        if let origin = restored.origin { lineages[origin] = lineage(of: backup) }
    }

    /// A node whose state has `stamp` has appended an entry that proposes the identity `id`.
    mutating func recordProposal(of id: HistoryID, in stamp: HistoryStamp) {
        guard tokenFloor[id] == nil else { return }
        tokenFloor[id] = lineage(of: stamp).flatMap { greatestToken[$0] } ?? 0
    }

    /// Checks a state. `command` is the hash of its last applied entry if that is a command, and `earlier`
    /// the stamp that the same data directory had before.
    mutating func checkState(
        _ stamp: HistoryStamp, at index: LogIndex, digest: UInt64, command: UInt64?, earlier: HistoryStamp,
        of node: String
    ) -> Violation? {
        func violation(_ invariant: String, _ text: String) -> Violation {
            Violation(invariant: invariant, details: "\(node) at index \(index) of history \(stamp) \(text)")
        }
        if let command {
            if let first = digestAfterCommand[command], first.digest != digest {
                return violation("H1", "applied an entry that follows another state, of \(first.stamp)")
            }
            digestAfterCommand[command] = (digest, stamp)
        }
        // A restart may replay less than was applied, so a stamp can lose its identity for a while.
        let isSame =
            stamp.origin == earlier.origin && (earlier.id == nil || (stamp.id ?? earlier.id) == earlier.id)
        guard isSame || earlier == HistoryStamp() else {
            return violation("H1", "has replaced its data of history \(earlier)")
        }
        guard let id = stamp.id else { return nil }
        if let first = stamps.updateValue(stamp, forKey: id), first != stamp {
            return violation("H3", "has the identity of history \(first)")
        }
        if let first = digestAt.updateValue(digest, forKey: EntryKey(history: id, index: index)),
            first != digest
        {
            return violation("H2", "differs from another replica")
        }
        return nil
    }

    /// Checks a number that a node of the history `stamp` has returned to a client.
    mutating func checkNumber(_ value: UInt64, _ kind: NumberKind, in stamp: HistoryStamp) -> Violation? {
        func violation(_ invariant: String, _ text: String) -> Violation {
            Violation(invariant: invariant, details: "\(kind) \(value) of history \(stamp) \(text)")
        }
        guard value < 1 << 53 else { return violation("N3", "is not below 2^53") }
        // A bootstrapped cluster has no backups until it has an identity, so no restore can repeat its
        // numbers.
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
        return violation("N2", "is not above the token \(floor) from before the restore")
    }

    /// The newest revision that a client has been given in a history.
    func acknowledgedRevision(in stamp: HistoryStamp) -> Revision {
        stamp.id.flatMap { acknowledged[$0] } ?? .zero
    }
}
