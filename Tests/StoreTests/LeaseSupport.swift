import Primitives
import Testing

@testable import Store

extension Keyspace {
    /// Applies a lease command as the next log entry.
    @discardableResult mutating func lease(_ command: any LeaseAction, time: Int64 = 1000) -> Outcome {
        apply(.act(command), time: time)
    }

    /// Grants a lease with this id, which must be unused.
    @discardableResult mutating func grant(
        _ id: String, ttl: Int64 = 10_000, end: LeaseSettings.EndAction = .delete
    ) -> Lease {
        let outcome = lease(GrantLease(LeaseSettings(id: id, timeToLive: ttl, end: end)))
        guard case .coordinated(.lease(.granted(let lease))) = outcome else {
            preconditionFailure("no lease: \(outcome)")
        }
        return lease
    }

    @discardableResult mutating func put(
        _ key: String, _ value: String, under lease: LeaseChoice, time: Int64 = 1000
    ) -> Outcome {
        apply(
            .leasedPut(
                key: Array(key.utf8), value: Array(value.utf8), guard: nil, returnPrevious: false,
                lease: lease),
            time: time)
    }

    /// Fires timers as the leader of `term`, in a log entry of term 1.
    @discardableResult mutating func fire(_ numbers: [UInt64], term: Term = Term(1)) -> Outcome {
        apply(.coordinate(.timers(.fire(term: term, numbers))))
    }

    /// Returns the id of a key's lease.
    func lease(ofKey key: String) -> String? { (try? row(Array(key.utf8)).get())??.lease }

    /// Returns the keys attached to a lease.
    func keys(under id: String) -> [String] { keys(ofLease: id).map(string) }

    /// Formats all changes from a revision on, such as `3:a=1 4:-a(lease)`.
    func changeText(from revision: UInt64) -> String {
        var texts: [String] = []
        _ = changes(since: Revision(revision - 1)) { change in
            let lease = change.row.lease.map { "(\($0))" } ?? ""
            let value = change.isDelete ? "" : "=" + string(change.row.value)
            texts.append(
                "\(change.revision):" + (change.isDelete ? "-" : "") + string(change.key) + value + lease)
            return true
        }
        return texts.joined(separator: " ")
    }

    /// Checks that the rows of leases, their timers and their keys are consistent.
    func checkLeases(
        _ index: @autoclosure () -> String = "", sourceLocation: SourceLocation = #_sourceLocation
    ) {
        var faults: [String] = []
        var timers: [UInt64: String] = [:]
        var (count, bytes) = (0, 0)
        for kind: RowKind in [.timer, .lease, .leasedKey, .leasedHold, .request] {
            coordination.forEach(RowKey(kind)) { key, value in
                count += 1
                bytes += key.bytes.count + value.count
                return true
            }
        }
        if count != coordination.resourceRowCount {
            faults.append("\(coordination.resourceRowCount) rows told, \(count) found")
        }
        if bytes != coordination.resourceBytes {
            faults.append("\(coordination.resourceBytes) bytes, \(bytes) found")
        }
        coordination.forEach(RowKey(.timer)) { key, value in
            let row: TimerRow = Coordination.decode(value)
            guard case .lease(let id) = row.target else { return true }
            timers[key.lastNumber] = id
            if lease(id)?.timer != key.lastNumber { faults.append("timer \(key.lastNumber) of nothing") }
            if key.lastNumber > coordination.lastNumber {
                faults.append("timer \(key.lastNumber) of the future")
            }
            if row.remaining > row.duration || row.remaining < 0 { faults.append("\(row)") }
            return true
        }
        var keyCount = 0
        for lease in leases(limit: .max) {
            if timers.removeValue(forKey: lease.timer) == nil { faults.append("\(lease.id) has no timer") }
            let keys = keys(ofLease: lease.id)
            if lease.isPrivate, keys.isEmpty, holds(ofLease: lease.id).isEmpty {
                faults.append("\(lease.id) is private and empty")
            }
            keyCount += keys.count
            for key in keys {
                guard let found = (try? row(key).get())??.lease, found.utf8.elementsEqual(lease.id.utf8)
                else {
                    faults.append("\(string(key)) is not under \(lease.id)")
                    continue
                }
            }
        }
        if !timers.isEmpty { faults.append("timers without leases: \(timers)") }
        if keyCount != coordination.count(RowKey(.leasedKey)) {
            faults.append("keys of leases that are gone")
        }
        let leased = (try? range(.all).get())?.items.count { $0.lease != nil }
        if leased != keyCount {
            faults.append("\(leased ?? -1) keys say that they have a lease, not \(keyCount)")
        }
        #expect(faults.isEmpty, "\(index())", sourceLocation: sourceLocation)
    }
}

extension CommandTests {
    static let leases: [Store.Operation] = [
        .leasedPut(key: key, value: [1], guard: .absent, returnPrevious: true, lease: .existing("web é")),
        .leasedPut(key: key, value: [], guard: nil, returnPrevious: false, lease: .current),
        .leasedPut(
            key: key, value: [7], guard: nil, returnPrevious: false, lease: .dedicated(milliseconds: .max)),
        .act(GrantLease(LeaseSettings(timeToLive: 1))),
        .act(
            GrantLease(
                LeaseSettings(
                    id: "é 1", timeToLive: 86_400_000, end: .release, lockDelay: 5_000, name: "n",
                    meta: "{}"))),
        .act(RenewLease(id: "a", timeToLive: nil)),
        .act(RenewLease(id: "a", timeToLive: 1_000)),
        .act(RevokeLease(id: "a")),
        .coordinate(.timers(.fire(term: Term(300), [1, 2, .max]))),
        .coordinate(.timers(.fire(term: Term(0), []))),
        .coordinate(.timers(.elapsed(term: Term(3), [.init(number: 9, milliseconds: 0)]))),
        .coordinate(.timers(.rewind(term: Term(3), to: WallTime(milliseconds: -5)))),
        .coordinate(.agree(.newest)),
        .coordinate(.abandon(RequestID(high: 1 << 60, low: 3))),
    ]
}
