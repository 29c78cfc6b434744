import Primitives

extension Keyspace {
    private static let millisecondsBetweenHistories: UInt64 = countersBetweenHistories / 1_000

    /// The latest counter time that was ahead of the clock, unless the clock has passed it.
    private var counterTimeAhead: WallTime? {
        coordination.value(RowKey(.counterTime), as: WallTime.self).flatMap { $0 >= lastTime ? $0 : nil }
    }

    /// Returns the time from which the groups of a restore derive their revisions and tokens. The catalogue
    /// chooses it, because a group that met a wrong clock would jump by a gap that its successor can't know.
    mutating func counterTime(restoring job: RestoreJob, entropy: UInt64) -> WallTime {
        // No token of a backup is ahead of its last change, unless its revision is too.
        let restored: [WallTime] = job.shards.flatMap {
            [$0.contents.time, Self.time(ofCounter: $0.contents.revision.rawValue)]
        }
        return counterTime(above: restored + shards(of: job.name).map(\.createdAt), entropy: entropy)
    }

    /// The same for an empty namespace whose name was used before; nil if it can take the clock.
    mutating func counterTimeOfReusedName() -> WallTime? {
        counterTimeAhead == nil ? nil : counterTime(above: [], entropy: 0)
    }

    private mutating func counterTime(above used: [WallTime], entropy: UInt64) -> WallTime {
        guard let floor = (used + [counterTimeAhead].compactMap(\.self)).max(), floor >= lastTime else {
            return lastTime
        }
        // The random part separates two clusters that restore the same backup.
        let gap: UInt64 = Self.millisecondsBetweenHistories + entropy % Self.millisecondsBetweenHistories
        let time: WallTime = WallTime(milliseconds: floor.milliseconds + Int64(gap))
        coordination.set(RowKey(.counterTime), time)
        return time
    }
}
