import Platform
import Primitives
import Store

/// Numbers the writes that this process relays to each Raft group.
struct WriteSessions {
    private static let minPruneCount: Int = 1_024

    private var next: [GroupID: WriteStamp] = [:]
    private var pruneCount: Int = minPruneCount

    /// `liveGroups` is called rarely, to forget the groups that were deleted.
    mutating func stamp(for group: GroupID, liveGroups: () -> Set<GroupID>) -> WriteStamp {
        if next.count >= pruneCount {
            let live: Set<GroupID> = liveGroups()
            next = next.filter { live.contains($0.key) }
            pruneCount = max(Self.minPruneCount, 2 * next.count)
        }
        let stamp: WriteStamp = next[group] ?? WriteStamp(session: Entropy.seed(), sequence: 0)
        next[group] = WriteStamp(session: stamp.session, sequence: stamp.sequence + 1)
        return stamp
    }
}
