import Linearizability
import Primitives

/// A minimal, independent implementation of the store, used as the oracle for the checkers.
struct PlainStore: Equatable {
    struct Entry: Equatable {
        var value: [UInt8]
        var created: UInt64
        var changed: UInt64
        var version: UInt64

        var observed: HistoryOperation.ObservedValue {
            HistoryOperation.ObservedValue(
                value: value, revision: Revision(changed), createRevision: Revision(created), version: version
            )
        }
    }

    var revision: UInt64 = 1
    var entries: [[UInt8]: Entry] = [:]

    /// Applies an operation at revision `next`, which defaults to the current revision plus one.
    mutating func apply(
        _ action: HistoryOperation.Action, at next: UInt64? = nil
    ) -> HistoryOperation.Response {
        let next = next ?? revision + 1
        switch action {
        case .get(let key, _): return entries[key].map { .found($0.observed) } ?? .absent
        case .list(let selection, _):
            let keys = entries.keys.filter(selection.contains).sorted { $0.lexicographicallyPrecedes($1) }
            return .items(keys.map { HistoryOperation.Item(key: $0, entries[$0]!.observed) })
        case .put(let key, let value, let condition):
            if let rejection = rejection(condition, key) { return .rejected(rejection) }
            return write(key, value, next)
        case .delete(let key, let condition, let mustExist):
            if let rejection = rejection(condition, key) { return .rejected(rejection) }
            if entries[key] == nil { return mustExist ? .rejected(.notFound) : .deleted(0) }
            entries[key] = nil
            revision = next
            return .deleted(1, revision: Revision(next))
        case .deleteRange(let selection):
            let keys = entries.keys.filter(selection.contains)
            if keys.isEmpty { return .deleted(0) }
            for key in keys { entries[key] = nil }
            revision = next
            return .deleted(keys.count, revision: Revision(next))
        case .increment(let key, let by): return increment(key, by, next)
        case .batch(let puts, let createOnly): return batch(puts, createOnly, next)
        case .transaction(let transaction, let isDry):
            var after = self
            let response = after.perform(transaction, at: next)
            if isDry { return response.known(through: revision) }
            if case .transaction = response { self = after }
            return response
        }
    }

    private mutating func write(_ key: [UInt8], _ value: [UInt8], _ next: UInt64) -> HistoryOperation.Response
    {
        let old = entries[key]
        let entry = Entry(
            value: value, created: old?.created ?? next, changed: next, version: (old?.version ?? 0) + 1)
        entries[key] = entry
        revision = next
        return .written(
            revision: Revision(next), createRevision: Revision(entry.created), version: entry.version)
    }

    private mutating func increment(_ key: [UInt8], _ by: Int64, _ next: UInt64) -> HistoryOperation.Response
    {
        var number: Int64 = 0
        if let entry = entries[key] {
            let text = String(decoding: entry.value, as: UTF8.self)
            guard !text.hasPrefix("+"), let old = Int64(text) else { return .rejected(.notAnInteger) }
            number = old
        }
        let (sum, overflow) = number.addingReportingOverflow(by)
        if overflow { return .rejected(.overflow) }
        guard case .written(let revision, _, let version) = write(key, Array(String(sum).utf8), next) else {
            preconditionFailure()
        }
        return .incremented(sum, revision: revision, version: version)
    }

    private mutating func batch(
        _ puts: [HistoryOperation.Put], _ createOnly: Bool, _ next: UInt64
    ) -> HistoryOperation.Response {
        var results: [HistoryOperation.BatchResult] = []
        for (index, put) in puts.enumerated() {
            if createOnly, entries[put.key] != nil {
                results.append(.exists)
                continue
            }
            results.append(.written(Revision(next)))
            let isRepeated = puts[(index + 1)...].contains { $0.key == put.key }
            if createOnly || !isRepeated { _ = write(put.key, put.value, next) }
        }
        return .batch(results)
    }

    private func rejection(
        _ condition: HistoryOperation.Condition?, _ key: [UInt8]
    ) -> HistoryOperation.Rejection? {
        let entry = entries[key]
        let holds =
            switch condition {
            case nil: true
            case .revision(let revision): entry?.changed == revision.rawValue
            case .absent: entry == nil
            case .exists: entry != nil
            case .value(let value): entry?.value == value
            }
        return holds ? nil : .condition(entry.map { .revision(Revision($0.changed)) } ?? .absent)
    }
}

extension HistoryOperation.Response {
    /// Returns whether this possibly partial response is consistent with `full`.
    func fits(_ full: HistoryOperation.Response) -> Bool {
        func same<Value: Equatable>(_ reported: Value?, _ actual: Value?) -> Bool {
            reported == nil || reported == actual
        }
        func same(_ reported: HistoryOperation.ObservedValue, _ actual: HistoryOperation.ObservedValue)
            -> Bool
        {
            same(reported.value, actual.value) && same(reported.revision, actual.revision)
                && same(reported.createRevision, actual.createRevision)
                && same(reported.version, actual.version)
        }
        switch (self, full) {
        case (.absent, .absent): return true
        case (.found(let reported), .found(let actual)): return same(reported, actual)
        case (.items(let reported), .items(let actual)):
            return reported.map(\.key) == actual.map(\.key)
                && zip(reported, actual).allSatisfy { same($0.observed, $1.observed) }
        case (.written(let revision, let created, let version), .written(let r, let c, let v)):
            return same(revision, r) && same(created, c) && same(version, v)
        case (.deleted(let count, let revision), .deleted(let c, let r)):
            return count == c && (count == 0 || same(revision, r))
        case (.incremented(let sum, let revision, let version), .incremented(let s, let r, let v)):
            return sum == s && same(revision, r) && same(version, v)
        case (.batch(let reported), .batch(let actual)):
            return reported.count == actual.count
                && zip(reported, actual).allSatisfy { reported, actual in
                    switch (reported, actual) {
                    case (.exists, .exists): true
                    case (.written(let revision), .written(let actual)): same(revision, actual)
                    default: false
                    }
                }
        case (.transaction(let reported, let revision), .transaction(let actual, let r)):
            return same(revision, r) && reported.fits(actual)
        case (.rejected(.conditions(let reported)), .rejected(.conditions(let actual))):
            return reported.fit(actual)
        case (.rejected(.condition(.unreported)), .rejected(.condition)): return true
        case (.rejected(let reported), .rejected(let actual)): return reported == actual
        default: return false
        }
    }
}
