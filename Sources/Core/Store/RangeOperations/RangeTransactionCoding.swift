// The binary encoding of range transactions and their results.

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
            case .read(let read): writer.tagged(1, read)
            case .put(let put):
                writer.byte(2)
                put.encode(into: &writer)
            case .delete(let range, let returnsPrevious): writer.tagged(3, range, returnsPrevious)
            case .transaction(let nested): writer.tagged(4, nested)
            }
        }
    }

    /// How many further comparisons and steps may be decoded.
    private struct Budget {
        var comparisons = maxSteps, steps = maxSteps
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        var budget = Budget()
        try self.init(&reader, depth: 1, &budget)
    }

    private init(_ reader: inout ByteReader, depth: Int, _ budget: inout Budget) throws(ByteReaderError) {
        let count = try reader.count()
        guard depth <= Self.maxDepth, count <= budget.comparisons else { throw .malformed }
        budget.comparisons -= count
        comparisons = []
        for _ in 0..<count { comparisons.append(try Comparison(reading: &reader)) }
        success = try Self.steps(&reader, depth: depth, &budget)
        failure = try Self.steps(&reader, depth: depth, &budget)
    }

    private static func steps(
        _ reader: inout ByteReader, depth: Int, _ budget: inout Budget
    ) throws(ByteReaderError) -> [Step] {
        let count = try reader.count()
        guard count <= budget.steps else { throw .malformed }
        budget.steps -= count
        var steps: [Step] = []
        for _ in 0..<count {
            switch try reader.byte() {
            case 1: steps.append(.read(try reader.next()))
            case 2: steps.append(.put(try Put(reading: &reader)))
            case 3: steps.append(.delete(try reader.next(), returnsPrevious: try reader.bool()))
            case 4: steps.append(.transaction(try RangeTransaction(&reader, depth: depth + 1, &budget)))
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

    fileprivate init(reading reader: inout ByteReader) throws(ByteReaderError) {
        range = try KeyRange(reading: &reader)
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
        writer.values(lease, returnsPrevious)
    }

    fileprivate init(reading reader: inout ByteReader) throws(ByteReaderError) {
        key = [UInt8](try reader.sized())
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
