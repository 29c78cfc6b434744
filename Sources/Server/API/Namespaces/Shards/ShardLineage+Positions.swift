import Primitives
import Store
import Watches

// A shard continues the revisions of its parent. So what a client got before a division stays valid, with the
// parent's number for each of its children.

extension StreamPosition {
    /// Returns the history of the positions that span these shards, given that of the root group.
    static func history(of shards: [ShardID], in root: UInt32) -> UInt32 {
        let ids: String = shards.map { String($0.rawValue) }.joined(separator: ", ")
        return UInt32(truncatingIfNeeded: fnv1a("\(root) [\(ids)]".utf8))
    }
}

extension ShardLineage {
    private func forChildren<Value>(_ values: [Value]) -> [Value] {
        (0..<latest.sharding.count).map { values[$0 % values.count] }
    }

    /// Whether a stream from this revision begins before the first division. Later revisions belong to one
    /// shard each.
    func precedesShards(_ next: UInt64) -> Bool {
        unsharded.map { next <= $0.revisions[0].next.rawValue } ?? false
    }

    /// Whether a stream from this revision continues one of `NAME.INDEX` from when that had more keys.
    func precedesDivision(_ next: UInt64, ofIndex index: Int) -> Bool {
        guard let last = layouts.last, last.shards.count > max(1, index) else { return false }
        return next > 1 && next <= last.revisions[index].next.rawValue
    }

    /// Whether a shard has this revision from an ancestor with another index. One child of each parent has
    /// not, so it alone accounts for what they all inherit.
    func isSecondCopy(of revision: UInt64, in shard: Int) -> Bool {
        layouts.first { revision <= $0.revisions[shard % $0.shards.count].rawValue }
            .map { shard >= $0.shards.count } ?? false
    }

    /// Returns the numbers for the current shards; nil unless an earlier layout has issued the position.
    func numbers(continuing position: StreamPosition, root: UInt32?) -> [UInt64]? {
        guard let layout = layouts.first(where: { $0.shards.count == position.numbers.count }) else {
            return nil
        }
        let isWhole: Bool = layout.shards.count == 1
        let history: UInt32? =
            isWhole
            ? layout.history.map { UInt32(truncatingIfNeeded: $0.rawValue) }
            : root.map { StreamPosition.history(of: layout.shards, in: $0) }
        guard position.belongs(to: history, shards: layout.shards.count),
            !isWhole || precedesShards(position.numbers[0])
        else { return nil }
        return forChildren(position.numbers)
    }

    /// Returns nil unless an earlier layout has issued the page token for this list.
    func cursor(continuing token: [UInt8], of fingerprint: UInt64) -> ListMerger.Cursor? {
        if let position = CursorPosition(token, of: fingerprint), case .key(let key) = position.anchor,
            precedesShards(position.revision.next.rawValue)
        {
            return ListMerger.Cursor(revisions: forChildren([position.revision]), key: key)
        }
        return layouts.compactMap { ListMerger.Cursor(token, of: fingerprint, shards: $0.shards.count) }.first
            .map { ListMerger.Cursor(revisions: forChildren($0.revisions), key: $0.key) }
    }
}
