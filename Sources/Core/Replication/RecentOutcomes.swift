import Primitives
import Store

/// The outcomes of the latest relayed writes, with which a replica answers a repeated one. They are not
/// replicated, because the store rejects the repetition with or without them.
struct RecentOutcomes: Sendable {
    /// There are two generations, of about a thousand puts each.
    static let generationBytes: Int = 32 << 10
    static let maxOutcomeBytes: Int = 2 << 10

    private var current: ByteWriter = ByteWriter()
    private var previous: [UInt8] = []
    private var encoded: ByteWriter = ByteWriter()

    mutating func record(_ outcome: Outcome, of id: RequestID) {
        guard Self.estimatedBytes(of: outcome) <= Self.maxOutcomeBytes else { return }
        encoded.clear()
        outcome.encode(into: &encoded)
        guard encoded.count <= Self.maxOutcomeBytes else { return encoded = ByteWriter() }
        if current.count + encoded.count + 32 > Self.generationBytes {
            previous = exchange(&current, with: ByteWriter(capacity: Self.generationBytes)).bytes
        }
        current.fixed(id.high)
        current.fixed(id.low)
        current.sized(encoded.bytes)
    }

    subscript(id: RequestID) -> Outcome? {
        (try? Self.find(id, in: current.bytes)) ?? (try? Self.find(id, in: previous))
    }

    private static func find(_ id: RequestID, in bytes: [UInt8]) throws(ByteReaderError) -> Outcome? {
        var reader: ByteReader = ByteReader(bytes)
        while !reader.isAtEnd {
            let found: RequestID = RequestID(high: try reader.fixed(), low: try reader.fixed())
            var outcome: ByteReader = ByteReader(try reader.sized())
            if found == id { return try Outcome(reading: &outcome) }
        }
        return nil
    }

    /// Avoids encoding large values only to drop them.
    private static func estimatedBytes(of outcome: Outcome) -> Int {
        switch outcome {
        case .put(let put): put.previous?.value.count ?? 0
        case .deleted(_, _, let previous): previous?.value.count ?? 0
        case .transaction(let transaction, _): estimatedBytes(of: transaction)
        // An import consists of many commands, and a client's idempotency key has its own record.
        case .batch, .replayed: .max
        case .incremented, .compacted, .coordinated, .rejected: 0
        }
    }

    private static func estimatedBytes(of transaction: TransactionOutcome) -> Int {
        transaction.results.reduce(0) { bytes, result in
            switch result {
            case .wrote(let outcome): bytes + min(estimatedBytes(of: outcome), maxOutcomeBytes + 1)
            case .item(let item): bytes + (item?.value.count ?? 0)
            case .items(let items, _): items.reduce(bytes) { $0 + $1.key.count + $1.value.count }
            case .transaction(let nested): bytes + estimatedBytes(of: nested)
            }
        }
    }
}
