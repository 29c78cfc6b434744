import Primitives

extension DigestMessage {
    func encode(into writer: inout ByteWriter) {
        switch self {
        case .request(let round):
            writer.byte(1)
            round.encode(into: &writer)
        case .poll(let round):
            writer.byte(2)
            round.encode(into: &writer)
        case .report(let round, let report):
            writer.byte(3)
            round.encode(into: &writer)
            report.encode(into: &writer)
        case .result(let comparison):
            writer.byte(4)
            comparison.round.encode(into: &writer)
            writer.bool(comparison.majority != nil)
            if let majority = comparison.majority { writer.fixed(majority) }
            writer.varint(UInt64(comparison.reports.count))
            for report in comparison.reports { report.encode(into: &writer) }
        }
    }

    init(from reader: inout ByteReader) throws(ByteReaderError) {
        let kind = try reader.byte()
        let round = DigestRound(
            term: try reader.counter(), number: try reader.varint(), index: try reader.counter())
        switch kind {
        case 1: self = .request(after: round)
        case 2: self = .poll(round)
        case 3: self = .report(round, try DigestReport(from: &reader))
        case 4:
            let majority: UInt64? = try reader.bool() ? try reader.fixed(UInt64.self) : nil
            var reports: [DigestReport] = []
            for _ in 0..<(try reader.count()) { reports.append(try DigestReport(from: &reader)) }
            self = .result(DigestComparison(round: round, reports: reports, majority: majority))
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

extension DigestRound {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.counter(term)
        writer.varint(number)
        writer.counter(index)
    }
}

extension DigestReport {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.counter(node)
        writer.bool(isOutOfService)
        switch status {
        case .unreachable: writer.byte(1)
        case .behind(let applied):
            writer.byte(2)
            writer.counter(applied)
        case .hashing: writer.byte(3)
        case .missed: writer.byte(4)
        case .aborted: writer.byte(5)
        case .digest(let value):
            writer.byte(6)
            writer.fixed(value)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(ByteReaderError) {
        self.init(node: try reader.counter(), status: .unreachable, isOutOfService: try reader.bool())
        switch try reader.byte() {
        case 1: break
        case 2: status = .behind(try reader.counter())
        case 3: status = .hashing
        case 4: status = .missed
        case 5: status = .aborted
        case 6: status = .digest(try reader.fixed())
        default: throw .malformed
        }
    }
}
