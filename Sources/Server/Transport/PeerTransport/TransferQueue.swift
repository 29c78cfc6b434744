import Primitives

/// The transfers that wait for a connection to one address. If each opened its own at once, slow handshakes
/// would cause retries, and so more handshakes.
struct TransferQueue {
    struct Entry {
        let number: UInt64
        let transfer: CurlThread.Transfer
        let deadline: Instant
    }

    private static let maxConnecting: Int = 8

    /// The started transfers that have no connection yet.
    var connecting: [UInt64] = []
    /// An upper bound, because libcurl does not report when it closes one.
    var idleConnections: Int = 0
    var waiting: ArraySlice<Entry> = []

    var isUnused: Bool { waiting.isEmpty && connecting.isEmpty && idleConnections == 0 }

    /// Removes the next transfer, if it may start.
    mutating func takeNext() -> Entry? {
        // One that can probably reuse a connection does not wait for the others' handshakes.
        let limit: Int = Self.maxConnecting * (idleConnections > 0 ? 2 : 1)
        guard connecting.count < limit, let entry = waiting.popFirst() else { return nil }
        idleConnections = max(0, idleConnections - 1)
        connecting.append(entry.number)
        // A slice keeps the bodies of the entries that it has dropped.
        if waiting.startIndex >= waiting.count { waiting = Array(waiting)[...] }
        return entry
    }

    mutating func takeExpired(at now: Instant) -> [Entry] {
        defer { waiting.removeAll { $0.deadline <= now } }
        return waiting.filter { $0.deadline <= now }
    }
}
