// The response to an import: one result per input line, then a summary line.

public import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// Renders a finished import.
    ///
    /// If the import's first command was not committed or was rejected as a whole, the response is that
    /// command's error. Otherwise the status is 200 and each line has its own revision or error.
    public func render(import plan: ImportPlan, context: ResponseContext) -> HTTP.Response {
        if let code = plan.failure { return problem(code, traits: plan.traits, context: context) }
        if case .outcome(.rejected(let rejection)) = plan.rejection {
            return problem(Self.importProblem(rejection), traits: plan.traits, context: context)
        }
        guard plan.committed > 0 else {
            return problem(plan.reader.nothingToImport, traits: plan.traits, context: context)
        }
        let report = plan.report
        var response = HTTP.Response(status: 200, contentType: "application/x-ndjson", body: report.body)
        response.addField("Cache-Control", "no-store" as StaticString)
        addStandardHeaders(
            to: &response, revision: max(report.revision, context.revision), traits: plan.traits,
            context: context)
        if let requestID = context.requestID { response.setField("Parley-Request-Id", requestID.description) }
        return response
    }

    /// Converts a rejected import command to the error reported for its lines. A stale fencing token also
    /// fails all later commands, because it never becomes valid again.
    fileprivate static func importProblem(_ rejection: Rejection) -> Problem {
        switch rejection {
        case .keyReused: keyReused
        case .cancelled: cancelled
        case .fenceStale(let fence, let current): problem(fence, current: current)
        case .coordination(let rejection): problem(rejection)
        default: Problem(.internal, "the store rejected the command; nothing was changed")
        }
    }
}

/// The body of the response to an import, written as the results arrive in the order of the lines.
struct ImportReport: Sendable {
    /// The maximum number of failed lines that the response lists. Further failures are only counted, because
    /// an error can be a hundred times as long as the input line.
    static let maxListedFailures = 100_000

    private enum Result {
        case applied(Revision)
        case failed(ProblemCode, String)
    }

    private(set) var body: [UInt8] = []
    private(set) var revision = Revision.zero
    private var applied = 0
    private(set) var failed = 0
    /// The failed lines that may have been stored.
    private var unknown: Int = 0

    var possiblyApplied: Int { applied + unknown }

    mutating func add(_ badLines: [ImportReader.BadLine]) {
        for bad in badLines { write(bad.line, .failed(bad.code, bad.detail)) }
    }

    /// Adds the result of the put at `index` in a command.
    mutating func add(line: Int, index: Int, of outcome: BatchOutcome, createOnly: Bool) {
        let conflict: Result =
            createOnly
            ? .failed(.alreadyExists, "the key exists")
            : .failed(.preconditionFailed, "the key's revision is not that of if_rev")
        write(line, result(index, of: outcome) ?? conflict)
    }

    /// Appends the final summary line. `unlisted` is the number of further failed lines that were counted but
    /// not added to the report.
    mutating func finish(unlisted: Int) {
        let listed = min(failed, Self.maxListedFailures)
        failed += unlisted
        var json = JSONWriter()
        json.beginObject()
        json.field("lines", applied + failed)
        json.field("applied", applied)
        json.field("failed", failed)
        if unknown > 0 { json.field("unknown", unknown) }
        if failed > listed { json.field("unlisted", failed - listed) }
        json.field("revision", revision.rawValue)
        json.endObject()
        json.lineEnd()
        body += json.take()
    }

    private mutating func write(_ line: Int, _ result: Result) {
        if case .failed(let code, _) = result {
            if code == .outcomeUnknown { unknown += 1 }
            failed += 1
            guard failed <= Self.maxListedFailures else { return }
        }
        var json = JSONWriter(capacity: 64)
        json.beginObject()
        json.field("line", line)
        switch result {
        case .applied(let revision): json.field("revision", revision.rawValue)
        case .failed(let code, let detail):
            json.field("error", code.name)
            json.field("detail", detail)
            json.field("applied", code.entry.applied.rawValue)
        }
        json.endObject()
        json.lineEnd()
        body += json.take()
    }

    /// Returns nil if the put's condition has failed.
    private mutating func result(_ put: Int, of outcome: BatchOutcome) -> Result? {
        switch outcome {
        case .outcome(.batch(let results, let revision)) where put < results.count:
            self.revision = max(self.revision, revision)
            guard case .put(let revision) = results[put] else { return nil }
            applied += 1
            return .applied(revision)
        case .outcome(.put(let outcome)):
            revision = max(revision, outcome.revision)
            applied += 1
            return .applied(outcome.revision)
        case .outcome(.replayed(let first, _)): return result(put, of: .outcome(first))
        case .outcome(.rejected(.preconditionFailed)): return nil
        case .outcome(.rejected(let rejection)):
            let problem = HTTPAPI.importProblem(rejection)
            return .failed(problem.code, problem.detail)
        case .outcome(let other):
            guard let results = other.output(KeyOperationResults.self) else {
                return .failed(.internal, "the store returned an unexpected result for an import")
            }
            guard let row = results.entries.first?.row else { return nil }
            revision = max(revision, row.modRevision)
            applied += 1
            return .applied(row.modRevision)
        case .failed(let code): return .failed(code, code.entry.cause)
        }
    }
}
