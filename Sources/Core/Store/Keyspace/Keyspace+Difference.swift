public import Primitives

// Computes the diff between two revisions. It normally scans the changes between the revisions. If there are
// far more changes than keys in the range, it scans each key's newest version instead.

/// A key that differs between two revisions.
public struct Difference: Sendable {
    /// How a key differs.
    public enum Kind: String, Sendable { case added, changed, deleted }

    /// The version at the earlier revision, or nil if the key did not exist.
    public let old: Row?
    /// The version at the later revision, or nil if the key did not exist.
    public let new: Row?
    /// The revision of the key's last change up to the later revision.
    public let revision: Revision
    /// The time of the change at ``revision``.
    public let time: WallTime?
    package let key: [UInt8]

    /// How the key differs. Any write counts as a change, even one with the same value.
    public var kind: Kind { old == nil ? .added : new == nil ? .deleted : .changed }
}

/// A page of the differences between two revisions.
public struct DifferencePage: Sendable {
    /// The differences in key order.
    public let items: [Difference]
    /// Whether more differences follow. The last key is the cursor for the next page.
    public let more: Bool
}

extension Keyspace {
    /// Returns the keys of a range that differ between revisions `from` and `to`, where `from` must not be
    /// later. `cursor` is the last key of the previous page.
    ///
    /// The cost is proportional to the number of changes between the revisions or to the size of the range,
    /// whichever is less.
    public func differences(
        in range: KeyRange, from: Revision, to: Revision, limit: Int = .max, after cursor: [UInt8]? = nil
    ) -> Result<DifferencePage, ReadError> {
        guard authorizedReader != nil else {
            return differences(in: range, from: from, to: to, limit: limit, after: cursor, fromChanges: nil)
        }
        var (items, more, unrestricted): ([Difference], Bool, Keyspace) = ([], false, self)
        unrestricted.authorizedReader = nil
        if let error = readError(at: to) ?? readError(at: from) { return .failure(error) }
        for part in readableParts(of: range.continued(after: cursor, descending: false)) where !more {
            let page = unrestricted.differences(in: part, from: from, to: to, limit: limit - items.count)
            guard case .success(let page) = page else { return page }
            items += page.items
            more = page.more
        }
        return .success(DifferencePage(items: items, more: more))
    }

    /// Computes the diff like the public overload. `fromChanges` can force the strategy: scanning the changes
    /// between the revisions (true) or the keys of the range (false).
    func differences(
        in range: KeyRange, from: Revision, to: Revision, limit: Int = .max, after cursor: [UInt8]? = nil,
        fromChanges: Bool?
    ) -> Result<DifferencePage, ReadError> {
        if let error = readError(at: to) ?? readError(at: from) { return .failure(error) }
        if let withCompleteHistory {
            return withCompleteHistory.differences(
                in: range, from: from, to: to, limit: limit, after: cursor, fromChanges: fromChanges)
        }
        let range = range.continued(after: cursor, descending: false)
        guard from < to, !range.isEmpty else { return .success(DifferencePage(items: [], more: false)) }
        var items: [Difference] = []
        var more = false
        func collect(_ head: Record) -> Bool {
            guard let difference = difference(of: head, from: from, to: to) else { return true }
            guard items.count < limit else {
                more = true
                return false
            }
            items.append(difference)
            return true
        }
        let span = events.firstIndex(after: from)..<events.firstIndex(after: to)
        withExtendedLifetime(self) {
            if fromChanges ?? isShort(span.count, range, limit: limit) {
                for head in heads(span, in: range) where !collect(head) { break }
            } else {
                unsafe range.withSearchKeys { start, end in
                    unsafe scanHeads(from: start, to: end, descending: false, collect)
                }
            }
        }
        return .success(DifferencePage(items: items, more: more))
    }

    /// If at most this many changes lie between the two revisions, a diff always scans those changes instead
    /// of the key range.
    private static let shortSpan = 8_192

    /// Returns whether a diff should scan the changes between the revisions instead of the key range. That
    /// pays off only for few changes, because they are sorted again for every page.
    private func isShort(_ changes: Int, _ range: KeyRange, limit: Int) -> Bool {
        if changes <= Self.shortSpan { return true }
        guard case .success(let keys) = countKeys(in: range) else { return false }
        return Double(changes) * Double(changes) <= Double(limit) * Double(keys)
    }

    /// Returns, in key order, the last version that the events in `span` wrote for each key of a range.
    private func heads(_ span: Range<Int>, in range: KeyRange) -> [Record] {
        var found: [Record] = []
        unsafe range.withSearchKeys { start, end in
            for index in span {
                let record = unsafe events[index].record.takeUnretainedValue()
                guard unsafe SearchKey.compare(SearchKey(record.key), start) >= 0 else { continue }
                if let end = unsafe end, unsafe SearchKey.compare(SearchKey(record.key), end) >= 0 {
                    continue
                }
                found.append(record)
            }
        }
        found.sort { a, b in
            let order = unsafe SearchKey.compare(a.key, b.key)
            return order == 0 ? a.modRevision > b.modRevision : order < 0
        }
        var heads: [Record] = []
        for record in found {
            if let last = heads.last, unsafe SearchKey.compare(last.key, record.key) == 0 { continue }
            heads.append(record)
        }
        return heads
    }

    private func difference(of head: Record, from: Revision, to: Revision) -> Difference? {
        guard head.modRevision > from, let new = events.version(of: head, notAfter: to),
            new.modRevision > from
        else { return nil }
        let old = events.version(of: new, notAfter: from).flatMap { $0.isTombstone ? nil : $0 }
        if new.isTombstone, old == nil { return nil }
        return unsafe Difference(
            old: old.map { Row($0) }, new: new.isTombstone ? nil : Row(new), revision: new.modRevision,
            time: time(of: new.modRevision), key: [UInt8](new.key))
    }
}
