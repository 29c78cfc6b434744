import Primitives

/// The connections that wait for their TLS handshake. Addresses take turns.
struct HandshakeQueue {
    /// After this wait, an address's newest connection goes first, because older ones are about to time out.
    private static let maxOrderedWait: Instant.TimeAmount = .seconds(1)

    private var waiting: [String: ArraySlice<(id: ConnectionID, since: Instant)>] = [:]
    private var addresses: FIFO<String> = FIFO()

    mutating func append(_ id: ConnectionID, from address: String, at now: Instant) {
        if waiting[address] == nil { addresses.append(address) }
        waiting[address, default: []].append((id, now))
    }

    /// Removes the next connection. Those that have timed out are the oldest, and are dropped.
    mutating func next(at now: Instant, isOpen: (ConnectionID) -> Bool) -> ConnectionID? {
        while let address = addresses.next(), var entries = waiting.removeValue(forKey: address) {
            while let oldest = entries.first, !isOpen(oldest.id) { entries.removeFirst() }
            guard let oldest = entries.first else { continue }
            let id: ConnectionID =
                now - oldest.since > Self.maxOrderedWait ? entries.removeLast().id : entries.removeFirst().id
            if !entries.isEmpty {
                waiting[address] = entries
                addresses.append(address)
            }
            if isOpen(id) { return id }
        }
        return nil
    }
}
