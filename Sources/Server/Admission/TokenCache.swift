import Security
import Store

/// The last verified token on each connection, which saves hashing it for every request.
struct TokenCache {
    private final class Entry {
        let text: Redacted
        let caller: ResolvedPrincipal

        init(_ text: ArraySlice<UInt8>, _ caller: ResolvedPrincipal) {
            self.text = Redacted(Array(text))
            self.caller = caller
        }

        /// Takes constant time, because a proxy sends many clients' tokens over one connection.
        func matches(_ other: ArraySlice<UInt8>) -> Bool { Crypto.constantTimeEquals(other, text.bytes) }
    }

    /// Each replica has a cache, so further connections share these slots.
    private static let slotCount: Int = 4_096

    private var bySlot: [Entry?] = []
    /// A client's many connections share one entry, which then stays in the CPU cache.
    private var shared: [Principal: Entry] = [:]
    /// The version of the permissions in ``shared``.
    private var version: UInt64 = 0

    /// Returns the token's caller, whose permissions may be out of date.
    func caller(with text: ArraySlice<UInt8>, in slot: Int) -> ResolvedPrincipal? {
        let slot: Int = slot % Self.slotCount
        guard slot < bySlot.count, let entry = bySlot[slot], entry.matches(text) else { return nil }
        return entry.caller
    }

    mutating func insert(_ caller: ResolvedPrincipal, with text: ArraySlice<UInt8>, in slot: Int) {
        if version != caller.version || shared.count >= Self.slotCount { shared = [:] }
        version = caller.version
        let known: Entry? = shared[caller.principal]
        if known?.matches(text) != true || known?.caller.validUntil != caller.validUntil {
            shared[caller.principal] = Entry(text, caller)
        }
        let slot: Int = slot % Self.slotCount
        while bySlot.count <= slot { bySlot.append(nil) }
        bySlot[slot] = shared[caller.principal]
    }
}
