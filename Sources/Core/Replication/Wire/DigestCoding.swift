package import Primitives
public import Store

extension DigestMessage: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .request(let round): writer.tagged(1, round)
        case .poll(let round): writer.tagged(2, round)
        case .report(let round, let report): writer.tagged(3, round, report)
        case .result(let comparison): writer.tagged(4, comparison)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .request(after: try reader.next())
        case 2: self = .poll(try reader.next())
        case 3: self = .report(try reader.next(), try reader.next())
        case 4: self = .result(try reader.next())
        default: throw .malformed
        }
    }

    /// A short summary for traces.
    public var summary: String {
        switch self {
        case .request: "request"
        case .poll(let round): "poll at \(round.index)"
        case .report(let round, let report): "report at \(round.index): \(report.status)"
        case .result(let result): "result at \(result.round.index): \(result.reports.map(\.status))"
        }
    }
}

extension DigestRound: FieldCodable {
    package init() { self = .zero }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&term, &number, &index)
    }
}

extension DigestComparison: FieldCodable {
    package init() { self.init(round: .zero, reports: [], majority: nil) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        var digest: FixedUInt64? = majority.map(FixedUInt64.init)
        try f.hidden(&round, &digest, &reports)
        majority = digest?.value
    }
}

extension DigestReport: FieldCodable {
    package init() { self.init(node: .zero, status: .unreachable) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&node, &isOutOfService, &status)
    }
}

extension DigestReport.Status: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .unreachable: writer.byte(1)
        case .behind(let applied): writer.tagged(2, applied)
        case .hashing: writer.byte(3)
        case .missed: writer.byte(4)
        case .aborted: writer.byte(5)
        case .digest(let value): writer.tagged(6, FixedUInt64(value))
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .unreachable
        case 2: self = .behind(try reader.next())
        case 3: self = .hashing
        case 4: self = .missed
        case 5: self = .aborted
        case 6: self = .digest(try FixedUInt64(reading: &reader).value)
        default: throw .malformed
        }
    }
}
