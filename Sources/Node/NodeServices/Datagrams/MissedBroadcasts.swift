import Primitives

/// Counts the broadcasts that one peer has missed, or will have if their link messages are not delivered.
struct MissedBroadcasts {
    private var unreported: UInt64 = 0
    private var inFlight: [UInt64: (count: UInt64, sent: Instant)] = [:]

    mutating func add(_ count: UInt64, unlessDelivered number: UInt64?, at now: Instant) {
        if let number { inFlight[number] = (count, now) } else { unreported += count }
    }

    mutating func end(_ number: UInt64, wasDelivered: Bool) {
        if let (count, _) = inFlight.removeValue(forKey: number), !wasDelivered { unreported += count }
    }

    func hasAny(sentBy time: Instant) -> Bool {
        unreported > 0 || inFlight.values.contains { $0.sent <= time }
    }

    mutating func takeUnreported() -> UInt64 { exchange(&unreported, with: 0) }
}
