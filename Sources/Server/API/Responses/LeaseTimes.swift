import Store

/// Looks up the remaining time of leases, as this node measures it.
struct LeaseTimes: Sendable {
    struct Expiry: Sendable {
        var remainingMilliseconds: Int64?
        /// Whether the lease is a Consul session that never expires, or only unlocks its keys when it does.
        var keepsKeys: Bool = false
    }

    let expiry: @Sendable (_ lease: String) -> Expiry

    init(_ keyspace: Keyspace, _ context: ResponseContext) {
        expiry = { [keyspace = keyspace, timeLeft = context.timeLeft] lease in
            let remaining: Int64? = keyspace.lease(lease).flatMap { timeLeft?($0.timer) }
            let neverExpires: Bool = timeLeft != nil && remaining == nil
            return Expiry(
                remainingMilliseconds: remaining,
                keepsKeys: keyspace.session(lease).map { !$0.deletesKeys || neverExpires } ?? false)
        }
    }

    private init(_ table: [String: Expiry]) { expiry = { table[$0] ?? Expiry() } }

    /// Returns the times of these rows' leases, without a reference to the state.
    func resolved(for rows: [Row]) -> LeaseTimes {
        var table: [String: Expiry] = [:]
        for row in rows {
            if let lease = row.lease, table[lease] == nil { table[lease] = expiry(lease) }
        }
        return LeaseTimes(table)
    }
}
