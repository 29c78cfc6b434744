import Primitives

extension AsyncParley {
    /// A lease that is renewed in the background.
    public struct Lease: Sendable {
        /// The ID with which keys are attached to the lease.
        public let id: String
        let renewal: Renewal

        /// Whether the lease is still valid by the local clock, and not known to be revoked.
        public var isHeld: Bool { renewal.isHeld }
    }

    /// Grants a lease, renews it while `body` runs, and then revokes it, which deletes its keys. If the lease
    /// is lost, this cancels `body` and throws ``LostError``.
    @discardableResult
    public func withLease<Output: Sendable>(
        ttl: Duration = .seconds(15), _ body: @escaping @Sendable (Lease) async throws -> Output
    ) async throws -> Output {
        try await withGrantedLease(HoldTiming(lifetime: ttl.span)) { lease in
            try await lease.renewal.run { try await body(lease) }
        }
    }

    /// Grants a lease and revokes it after `body`, which must renew it.
    func withGrantedLease<Output>(_ timing: HoldTiming, _ body: (Lease) async throws -> Output) async throws
        -> Output
    {
        let ttl: Duration = timing.lifetime.duration
        let sentAt = ContinuousClock.now
        let id = try await sender.send(ParleyRequest("POST", "/leases", query: [("ttl", ttl.parameter)]))
            .object().text("id")
        let path = ParleyRequest.path("/leases", id)
        let renewal = Renewal(
            of: "the lease \(id)", .idempotentPost(path + "/renew"), sender, timing: timing, sentAt: sentAt)
        // A separate task also runs if this one is cancelled. If it fails, the lease expires.
        func revoke() -> Task<Void, Never> {
            Task {
                _ = try? await sender.send(
                    ParleyRequest("DELETE", path), timeout: min(ttl, sender.configuration.timeout))
            }
        }
        do {
            let output = try await body(Lease(id: id, renewal: renewal))
            await revoke().value
            return output
        } catch {
            let revocation = revoke()
            // After a loss the cluster is probably unreachable, and the caller must learn of it now.
            if !(error is LostError) { await revocation.value }
            throw error
        }
    }
}
