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
        let contents: [RestoreJob.Contents] = job.shards.map(\.contents)
        let clock: WallTime = contents.map { WallTime(milliseconds: $0.time.milliseconds + 1) }.reduce(
            lastTime, max)
        let used: [WallTime] =
            contents.map { Self.time(ofCounter: $0.revision.rawValue) }
            + shards(of: job.name).map(\.createdAt)
        return counterTime(at: clock, above: used, entropy: entropy)
    }

    /// The same for an empty namespace whose name was used before; nil if it can take the clock.
    mutating func counterTimeOfReusedName() -> WallTime? {
        counterTimeAhead == nil ? nil : counterTime(at: lastTime, above: [], entropy: 0)
    }

    private mutating func counterTime(at clock: WallTime, above used: [WallTime], entropy: UInt64) -> WallTime
    {
        guard let floor = (used + [counterTimeAhead].compactMap(\.self)).max(), floor >= clock else {
            return clock
        }
        // The random part separates two clusters that restore the same backup.
        let gap: UInt64 = Self.millisecondsBetweenHistories + entropy % Self.millisecondsBetweenHistories
        let time: WallTime = WallTime(milliseconds: floor.milliseconds + Int64(gap))
        coordination.set(RowKey(.counterTime), time)
        return time
    }
}
