import Consensus
import Primitives

/// A write that a client sent once takes effect at most once, however often it is forwarded, resent or
/// duplicated on its way to a leader.
final class ExactlyOnce: Invariant {
    static let name = "I23"
    static let promise = "No request is committed twice."
    let facts: FactKinds = [.grown]

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        guard case .grown(_, let from, let upTo) = fact else { return }
        var index = from
        while index <= upTo {
            if let request = chronicle.store.applied(at: index)?.request, request != .none,
                let first = chronicle.requests[request], first != index
            {
                throw violation("request \(request) is committed at \(first) and at \(index)")
            }
            index = index.next
        }
    }
}
