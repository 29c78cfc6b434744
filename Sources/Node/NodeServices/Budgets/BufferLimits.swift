package import NodeSettings
package import Reservations

extension BufferBudget {
    /// Divides the free memory between the pools. `used` is the node's memory, of which `state` is certain to
    /// be something other than buffers.
    package func setLimits(within budget: MemoryBudget, used: Int, state: Int) {
        // Memory is reserved before it is allocated, which must not raise its own limit.
        func others(_ buffered: Int) -> Int { max(used - buffered, min(used, state)) }
        connections.limit = budget.connectionLimit(using: state)
        let beside: Int = others(responses.used)
        responses.limit = budget.responseLimit(using: beside)
        for pool in [requests, merges] {
            pool.limit = budget.requestLimit(using: beside)
            pool.ceiling = budget.largestRequest(using: others(pool.used))
        }
        peerRequests.limit = budget.peerRequestLimit
        peerRequests.ceiling = .max
    }
}
