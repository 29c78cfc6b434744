import Primitives

/// Why a lock can't be acquired yet after a restore.
public struct RestoreDelay: FieldCodable, Equatable, Sendable {
    package enum Scope: UInt8, StringEnumValue {
        case allLocks = 1
        case thisLock
        case omittedLocks
    }

    package var scope: Scope = .allLocks
    /// The remaining time, as last recorded by a leader.
    package var milliseconds: Int64 = 0
    package var shard: UInt64?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&scope)
        try f.hidden(&milliseconds)
        try f.hidden(&shard)
    }

    /// `remedy` ends the delay of this lock alone.
    package func explanation(remedy: String? = nil) -> String {
        let seconds: Int64 = (milliseconds + 999) / 1_000
        let reason: String =
            "after a restore or a deletion of the namespace, an earlier client may rely on this lock "
            + "for up to \(seconds) s"
        guard scope != .allLocks else { return reason }
        let store: String = shard.map { "shard \($0) (/ns/NAME.\($0)/locks/…)" } ?? "this namespace"
        let step: String =
            (scope == .thisLock ? remedy : nil) ?? "DELETE /locks/\(LockDelay.longLocks.name) in \(store)"
        return "\(reason); once the earlier holders have stopped, \(step) ends this delay"
    }
}

/// The remaining lock delays of a store, for operators.
package struct LockDelaySummary {
    /// The delay of all locks.
    private let allMilliseconds: Int64
    /// The longest delay of particular locks and keys; 0 unless it is the longer one.
    let longMilliseconds: Int64

    init(all: Int64, long: Int64) {
        allMilliseconds = all
        longMilliseconds = long > all ? long : 0
    }

    /// Nil if nothing is delayed.
    package var text: String? {
        var parts: [String] = []
        if allMilliseconds > 0 {
            parts.append(
                "locks, and conditional puts with a short lease or ttl, are delayed for up to "
                    + "\(allMilliseconds / 1_000) s")
        }
        if longMilliseconds > 0 {
            parts.append(
                "the locks and keys that were held with long leases are delayed for up to "
                    + "\(longMilliseconds / 1_000) s, or until DELETE /locks/\(LockDelay.longLocks.name)")
        }
        return parts.isEmpty ? nil : parts.joined(separator: "; ")
    }
}
