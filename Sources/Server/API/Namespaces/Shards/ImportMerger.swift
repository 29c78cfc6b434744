import HTTP
import JSON
import Primitives
import Store

/// Splits an import by shard, and reports the lines' results in their original order.
final class ImportMerger: ShardMerger {
    private struct Shard {
        var body: [UInt8] = []
        var lineCount = 0
        var response = ShardResponse()
        /// The number of lines whose results have been reported, and the start of the next result.
        var reported = 0, offset = 0
    }

    /// Where a line of the request went: to the shard with that index, or nowhere.
    private enum Destination { static let blank: Int16 = -1, invalid: Int16 = -2 }

    private static let linesPerStep = 512, bytesPerStep = 256 << 10

    private let context: MergeContext
    /// The shard of the request's fences, in which all keys must then be.
    private let fenceShard: Int?
    private let parser: ImportReader
    private var shards: [Shard]
    private var destinations: [Int16] = []
    private var badLines: ArraySlice<ImportReader.BadLine> = []
    private var offset = 0, sent = 0, reported = 0
    private var (applied, failed, listed) = (0, 0, 0)
    /// The failed lines that may have been stored.
    private var unknown: Int = 0
    private var hasBegun = false

    init(fenceShard: Int?, _ context: MergeContext) {
        (self.context, self.fenceShard) = (context, fenceShard)
        parser = ImportReader([], limits: context.api.settings.limits, createOnly: false, fences: [])
        shards = context.shards.map { _ in Shard() }
    }

    /// The reservation of the request covers the shards' parts of its body.
    var bufferedBytes: Int {
        shards.reduce(destinations.count * MemoryLayout<Int16>.size) { $0 + $1.response.body.count }
    }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from shard: Int) {
        shards[shard].response.append(head: head, body: body, isLast: isLast)
    }

    func fail(_ problem: Problem, from shard: Int) { shards[shard].response.fail(problem) }

    func next() -> MergeStep? {
        if offset < context.request.body.count { return split() }
        while sent < shards.count {
            sent += 1
            guard shards[sent - 1].lineCount > 0 else { continue }
            var request = context.request
            (request.body, shards[sent - 1].body) = (shards[sent - 1].body, [])
            return .request(request, shard: sent - 1)
        }
        guard !hasBegun else { return report() }
        let used = shards.indices.filter { shards[$0].lineCount > 0 }
        guard used.allSatisfy({ shards[$0].response.isComplete }) else { return nil }
        let problems = used.compactMap { problem(of: $0) }
        guard problems.count < used.count else {
            let first = problems.first { $0.code == .outcomeUnknown } ?? problems.first
            return context.respond(first ?? ImportReader.nothingToImport(badLines))
        }
        hasBegun = true
        return .begin(context.streamHead())
    }

    private func problem(of shard: Int) -> Problem? {
        shards[shard].response.problem.map { context.attribute($0, to: shard) }
    }

    private func split() -> MergeStep {
        let body = context.request.body
        let (lastLine, lastOffset) = (destinations.count + Self.linesPerStep, offset + Self.bytesPerStep)
        while offset < min(body.count, lastOffset), destinations.count < lastLine {
            let end = body[offset...].firstIndex(of: UInt8(ascii: "\n")) ?? body.count
            let line = body[offset..<end]
            offset = end + 1
            guard !ImportReader.isBlank(line) else {
                destinations.append(Destination.blank)
                continue
            }
            switch parser.put(line) {
            case .success((let put, _)):
                let shard = context.sharding.shard(of: put.key)
                guard shard == fenceShard ?? shard else {
                    let detail = "the key of line \(destinations.count + 1) is not in the shard of the fence"
                    return context.respond(Problem(.crossShard, detail))
                }
                destinations.append(Int16(shard))
                shards[shard].body += line
                shards[shard].body.append(UInt8(ascii: "\n"))
                shards[shard].lineCount += 1
            case .failure(let problem):
                destinations.append(Destination.invalid)
                guard badLines.count < ImportReport.maxListedFailures else { continue }
                badLines.append(.init(line: destinations.count, code: problem.code, detail: problem.detail))
            }
        }
        return .pause
    }

    private func report() -> MergeStep {
        var output: [UInt8] = []
        for _ in 0..<Self.linesPerStep * 4 where reported < destinations.count {
            reported += 1
            switch destinations[reported - 1] {
            case Destination.blank: break
            case Destination.invalid:
                output += failure(badLines.popFirst().map { Problem($0.code, $0.detail) })
            case let shard: output += result(from: Int(shard))
            }
        }
        guard reported == destinations.count else { return output.isEmpty ? .pause : .write(output) }
        var summary: String = "{\"lines\":\(applied + failed),\"applied\":\(applied),\"failed\":\(failed)"
        if unknown > 0 { summary += ",\"unknown\":\(unknown)" }
        if failed > listed { summary += ",\"unlisted\":\(failed - listed)" }
        return .end(output + "\(summary)}\n".utf8)
    }

    /// Returns the result of the shard's next line, with the line number that the client knows.
    private func result(from index: Int) -> [UInt8] {
        if let problem = problem(of: index) { return failure(problem) }
        shards[index].reported += 1
        let prefix = "{\"line\":\(shards[index].reported),".utf8
        let rest = shards[index].response.body[shards[index].offset...]
        guard rest.starts(with: prefix), let end = rest.firstIndex(of: UInt8(ascii: "\n")) else {
            return failure(nil)
        }
        shards[index].offset = end + 1
        let members = rest[...end].dropFirst(prefix.count)
        if members.starts(with: "\"revision\"".utf8) {
            applied += 1
        } else {
            (failed, listed) = (failed + 1, listed + 1)
            if members.starts(with: #""error":"outcome_unknown""#.utf8) { unknown += 1 }
        }
        return Array("{\"line\":\(reported),".utf8) + members
    }

    /// Counts a failed line, and lists it if its cause is known and the list is not full.
    private func failure(_ problem: Problem?) -> [UInt8] {
        failed += 1
        if problem?.code == .outcomeUnknown { unknown += 1 }
        guard let problem, listed < ImportReport.maxListedFailures else { return [] }
        listed += 1
        var report = ImportReport()
        report.add([.init(line: reported, code: problem.code, detail: problem.detail)])
        return report.body
    }
}
