import Primitives
import Store

/// Remembers the key counts of recent pages.
///
/// Every page reports how many keys remain in its range. Counting them again for each page would make a
/// listing quadratic, so a later page only counts the keys since an earlier one.
struct PageCounts {
    struct Entry: Sendable {
        let range: KeyRange, revision: Revision, count: Int
    }

    private static let capacity = 64
    private var entries: [Entry] = []

    /// Returns the nearest earlier page of the same listing.
    func page(before range: KeyRange, at revision: Revision) -> Entry? {
        entries.last {
            $0.revision == revision && $0.range.end == range.end && $0.range.contains(range.start)
        }
    }

    mutating func record(_ entry: Entry) {
        if entries.count == Self.capacity { entries.removeFirst() }
        entries.append(entry)
    }
}
