/// A situation that the `lifecycle` profile generates or reaches. Each is counted, to detect gaps in
/// coverage.
public enum LifecycleSituation: String, Sendable, CaseIterable {
    case bootstrapOfOne, bootstrapOfThree, firstNodeBootstrapsAgain, foundersBootstrapAgain
    case join, replacement, lostDisk, rejoinFromCheckpoint, voteRegained
    case crash, partition, oldDirectoryPutBack
    case backup, restore, restoreBesideOldNode, restoreOfSameBackup, restoreOfRestoredCluster
    case restoreFromDifferentBackups, lateRestore, interruptedRestore, restoreWithWrongClock,
        restoredHistoryServes
    case foreignHistory, claimedByOtherHistory, backInService, corruption, remedy, disasterRecovery

    /// The minimum number of runs after which every situation is expected to have occurred at least once.
    public static let runsForCoverage = 500

    /// The situations that never occurred; none if there were too few runs to expect all.
    public static func missing(in statistics: Statistics) -> [LifecycleSituation] {
        guard statistics.runs >= runsForCoverage else { return [] }
        return allCases.filter { situation in !statistics.faults.contains { $0.kind == situation.rawValue } }
    }
}
