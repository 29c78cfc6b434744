import Primitives

/// While any member runs Parley's first release, the log must contain nothing that this release cannot read.
/// The only such entries that a replica might propose on its own grant a grace period, or move back the
/// wall-clock time recorded in the log.
final class OldMembersReadAll: Invariant {
    static let name = "I62"
    static let summary = "No entry is committed that a member running an older release can't read."
    let eventKinds: SimulationEventKinds = [.fault, .firstCommitted]
    private var hasOldMember = false

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .fault(.oldRelease, _): hasOldMember = true
        case .firstCommitted(_, var index, let last) where hasOldMember:
            while index <= last {
                try require(
                    observations.store.applied(at: index)?.coordination?.rewindsTime != true,
                    """
                    entry \(index) moves back the time recorded in the log, but a member runs Parley's first \
                    release, which can't read such an entry
                    """
                )
                try require(
                    observations.store.applied(at: index)?.coordination?.grantsGrace != true,
                    "entry \(index) grants a grace period, which Parley's first release can't read")
                index = index.next
            }
        default: break
        }
    }
}
