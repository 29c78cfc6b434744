import Primitives

/// Counts the broadcasts that one peer has missed, or will have if their link messages are not delivered.
struct MissedBroadcasts {
    private var unreported: UInt64 = 0
    private var inFlight: [UInt64: UInt64] = [:]

    mutating func add(_ count: UInt64, unlessDelivered number: UInt64?) {
        if let number { inFlight[number] = count } else { unreported += count }
    }

    mutating func end(_ number: UInt64, wasDelivered: Bool) {
        if let count = inFlight.removeValue(forKey: number), !wasDelivered { unreported += count }
    }

    mutating func takeUnreported() -> UInt64 { exchange(&unreported, with: 0) }
}
