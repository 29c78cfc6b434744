/// Limits the shard calls that merged requests have in flight. A burst of lists would otherwise fill the
/// memory with pages, and finish no list.
package final class FanOutLimiter<Owner: Hashable, Request: Equatable> {
    private struct Share {
        var calls: Int = 0
        var waiting: [Request] = []
    }

    /// The calls that the owners divide equally, and those that each gets in any case.
    private let total: Int
    static var minimum: Int { 2 }

    private var shares: [Owner: Share] = [:]

    init(total: Int) { self.total = total }

    private var limit: Int { max(Self.minimum, total / max(1, shares.count)) }

    /// Returns whether a call may start; otherwise the request waits until `next` returns it. Requests that
    /// have begun go first, so that few are in memory at a time.
    package func acquire(for request: Request, of owner: Owner, hasBegun: Bool) -> Bool {
        var share: Share = shares.updateValue(Share(), forKey: owner) ?? Share()
        defer { shares[owner] = share }
        let position: Int? = share.waiting.firstIndex(of: request)
        guard share.calls < limit, hasBegun || position == 0 || share.waiting.isEmpty else {
            if position == nil { share.waiting.insert(request, at: hasBegun ? 0 : share.waiting.count) }
            return false
        }
        if let position { share.waiting.remove(at: position) }
        share.calls += 1
        return true
    }

    package func release(_ count: Int, of owner: Owner, withdrawing request: Request? = nil) {
        guard var share = shares.removeValue(forKey: owner) else { return }
        share.calls -= count
        if let request { share.waiting.removeAll { $0 == request } }
        if share.calls > 0 || !share.waiting.isEmpty { shares[owner] = share }
    }

    /// Returns the waiting request whose call may start now.
    package func next(of owner: Owner) -> Request? {
        shares[owner].flatMap { $0.calls < limit ? $0.waiting.first : nil }
    }
}
