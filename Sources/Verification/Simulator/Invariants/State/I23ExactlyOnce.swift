import Consensus
import Primitives

/// A write that a client sent once takes effect at most once, however often it is forwarded, resent or
/// duplicated on its way to a leader.
final class ExactlyOnce: Invariant {
    static let name = "I23"
    static let summary = "No request is committed twice."
    let eventKinds: SimulationEventKinds = [.firstCommitted]

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        guard case .firstCommitted(_, let from, let upTo) = event else { return }
        var index = from
        while index <= upTo {
            if let request = observations.store.applied(at: index)?.request, request != .none,
                let first = observations.requests[request], first != index
            {
                throw violation("request \(request) is committed twice, at indices \(first) and \(index)")
            }
            index = index.next
        }
    }
}
