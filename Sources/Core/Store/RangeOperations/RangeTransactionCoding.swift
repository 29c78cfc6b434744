// The binary encoding of range transactions and their results. It does not use `fields`: etcd's puts take
// this path, and the decoders carry a depth, a budget and the last key through all levels.

package import Primitives

extension RangeTransaction: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        writer.varint(UInt64(comparisons.count))
        for comparison in comparisons { comparison.encode(into: &writer) }
        Self.encode(success, into: &writer)
        Self.encode(failure, into: &writer)
    }

    private static func encode(_ steps: [Step], into writer: inout ByteWriter) {
        writer.varint(UInt64(steps.count))
        for step in steps {
            switch step {
            case .read(let read):
                writer.byte(1)
                read.encode(into: &writer)
            case .put(let put):
                writer.byte(2)
                put.encode(into: &writer)
            case .delete(let range, let returnsPrevious): writer.tagged(3, range, returnsPrevious)
            case .transaction(let nested): writer.tagged(4, nested)
            }
        }
    }

    private struct DecodingState {
        /// How many further comparisons and steps may be decoded.
        var comparisons = maxSteps, steps = maxSteps
        var lastKey: [UInt8] = []
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        var state = DecodingState()
        try self.init(&reader, depth: 1, &state)
    }

    private init(_ reader: inout ByteReader, depth: Int, _ state: inout DecodingState) throws(ByteReaderError)
    {
        let count = try reader.count()
        guard depth <= Self.maxDepth, count <= state.comparisons else { throw .malformed }
        state.comparisons -= count
        var comparisons: [Comparison] = []
        for _ in 0..<count { comparisons.append(try Comparison(&reader, &state.lastKey)) }
        let success: [Step] = try Self.steps(&reader, depth: depth, &state)
        let failure: [Step] = try Self.steps(&reader, depth: depth, &state)
        self.init(if: comparisons, then: success, else: failure)
    }

    private static func steps(
        _ reader: inout ByteReader, depth: Int, _ state: inout DecodingState
    ) throws(ByteReaderError) -> [Step] {
        let count = try reader.count()
        guard count <= state.steps else { throw .malformed }
        state.steps -= count
        var steps: [Step] = []
        for _ in 0..<count {
            switch try reader.byte() {
            case 1: steps.append(.read(try RangeRead(&reader, &state.lastKey)))
            case 2: steps.append(.put(try Put(&reader, &state.lastKey)))
            case 3:
                steps.append(
                    .delete(try KeyRange(&reader, &state.lastKey), returnsPrevious: try reader.bool()))
            case 4: steps.append(.transaction(try RangeTransaction(&reader, depth: depth + 1, &state)))
            default: throw .malformed
            }
        }
        return steps
    }
}

extension RangeTransaction.Comparison {
    fileprivate func encode(into writer: inout ByteWriter) {
        range.encode(into: &writer)
        writer.byte(relation.rawValue)
        switch operand {
        case .version(let number): writer.tagged(1, number)
        case .createRevision(let number): writer.tagged(2, number)
        case .modRevision(let number): writer.tagged(3, number)
        case .lease(let number): writer.tagged(4, number)
        case .value(let bytes): writer.tagged(5, bytes)
        }
    }

    fileprivate init(_ reader: inout ByteReader, _ lastKey: inout [UInt8]) throws(ByteReaderError) {
        range = try KeyRange(&reader, &lastKey)
        guard let relation = Transaction.Comparison(rawValue: try reader.byte()) else { throw .malformed }
        self.relation = relation
        switch try reader.byte() {
        case 1: operand = .version(try reader.signed())
        case 2: operand = .createRevision(try reader.signed())
        case 3: operand = .modRevision(try reader.signed())
        case 4: operand = .lease(try reader.signed())
        case 5: operand = .value([UInt8](try reader.sized()))
        default: throw .malformed
        }
    }
}

extension RangeTransaction.Put {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.sized(key)
        writer.bool(value != nil)
        if let value { writer.sized(value) }
        lease.encode(into: &writer)
        writer.bool(returnsPrevious)
    }

    fileprivate init(_ reader: inout ByteReader, _ lastKey: inout [UInt8]) throws(ByteReaderError) {
        key = try reader.key(after: &lastKey)
        value = try reader.bool() ? [UInt8](try reader.sized()) : nil
        (lease, returnsPrevious) = (try reader.next(), try reader.bool())
        if case .dedicated? = lease { throw .malformed }
        guard (1...Limits.leasedKeyBytes).contains(key.count), value?.count ?? 0 <= Limits.valueBytes else {
            throw .malformed
        }
    }
}

extension RangeTransactionResult: ActionResult {
    package static let code = ActionCode(140, 1)

    package func encode(into writer: inout ByteWriter) {
        writer.values(succeeded, revision, Int64(responseBytes), steps.count)
        for step in steps {
            switch step {
            case .read(let result, let revision):
                writer.tagged(1, result.rows, Int64(result.count), result.more, revision)
            case .put(let previous, let revision): writer.tagged(2, previous, revision)
            case .deleted(let count, let previous, let revision):
                writer.tagged(3, Int64(count), previous, revision)
            case .transaction(let nested): writer.tagged(4, nested)
            }
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        try self.init(&reader, depth: 1)
    }

    private init(_ reader: inout ByteReader, depth: Int) throws(ByteReaderError) {
        guard depth <= RangeTransaction.maxDepth else { throw .malformed }
        self.init()
        (succeeded, revision, responseBytes) = (
            try reader.bool(), try reader.next(), Int(try reader.signed())
        )
        for _ in 0..<(try reader.count()) {
            switch try reader.byte() {
            case 1:
                var result = RangeResult()
                (result.rows, result.count) = (try reader.next(), Int(try reader.signed()))
                result.more = try reader.bool()
                steps.append(.read(result, try reader.next()))
            case 2: steps.append(.put(previous: try reader.next(), try reader.next()))
            case 3:
                let count = Int(try reader.signed())
                steps.append(.deleted(count: count, previous: try reader.next(), try reader.next()))
            case 4: steps.append(.transaction(try RangeTransactionResult(&reader, depth: depth + 1)))
            default: throw .malformed
            }
        }
    }
}
