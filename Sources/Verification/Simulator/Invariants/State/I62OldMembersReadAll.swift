import Primitives

/// The log must contain nothing that a member of an older release cannot read. The only such entries that a
/// replica might propose on its own grant a grace period, or move back the wall-clock time recorded in the
/// log.
final class OldMembersReadAll: Invariant {
    static let name = "I62"
    static let summary = "No entry is committed that a member running an older release can't read."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        try observations.forEachCoordination(from: from, upTo: upTo) {
            index, applied, ghost throws(Violation) in
            let level: FormatLevel = applied.state.level
            try require(
                !ghost.rewindsTime || level >= .timeTurnsBack,
                "entry \(index) moves back the time recorded in the log at format level \(level)")
            try require(
                !ghost.grantsGrace || level >= .outageGrace,
                "entry \(index) grants a grace period at format level \(level)")
        }
    }
}
