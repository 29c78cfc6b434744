import Primitives

/// While any member runs the first release, the log contains nothing that only later releases can read. The
/// only such entry that a replica proposes by itself is a time rewind.
final class OldMembersReadAll: Invariant {
    static let name = "I62"
    static let summary = "Nothing is committed that a member can't read."
    let eventKinds: SimulationEventKinds = [.fault, .firstCommitted]
    private var hasOldMember = false

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .fault(.oldRelease, _): hasOldMember = true
        case .firstCommitted(_, var index, let last) where hasOldMember:
            while index <= last {
                try require(
                    observations.store.applied(at: index)?.coordination?.rewindsTime != true,
                    "entry \(index) rewinds the log's time, which the first release can't read")
                index = index.next
            }
        default: break
        }
    }
}
