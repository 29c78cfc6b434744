import JSON

/// The result of an import.
public struct ImportReport: Sendable {
    /// The number of lines stored.
    public var applied: Int
    /// The failed lines, numbered from 1, with the reasons.
    public var failures: [(line: Int, reason: String)]
}

extension ClusterClient {
    /// Stores the key and value of each NDJSON line. Retries with the same `idempotencyKey` are applied once.
    public mutating func store(
        lines: [UInt8], count: Int, key: String
    ) throws(ClientError) -> ImportReport {
        var call = Call(
            "POST", "/kv", fields: [("Content-Type", "application/x-ndjson"), ("Idempotency-Key", key)],
            body: lines)
        call.mayRepeat = true
        let answer = try perform(call)
        guard answer.status == 200 else {
            let problem = Problem(answer)
            guard problem.code == "invalid", let errors = try answer.json().items("errors") else {
                throw .refused(problem)
            }
            return Self.report(refused: errors, of: count)
        }
        // The last line is the summary. The others need parsing only if a line failed.
        let results = answer.body.split(separator: UInt8(ascii: "\n"))
        guard let last = results.last.flatMap({ try? JSONValue(parsing: Array($0)) }),
            let applied = last.number("applied"), let failed = last.number("failed")
        else { throw .malformed("the import summary is missing", answer.endpoint) }
        var report = ImportReport(applied: Int(applied), failures: [])
        guard failed > 0 else { return report }
        for result in results.dropLast() {
            guard let json = try? JSONValue(parsing: Array(result)), let code = json.text("error") else {
                continue
            }
            report.failures.append((Int(json.number("line") ?? 0), json.text("detail") ?? code))
        }
        return report
    }

    /// Builds the report for an import in which every line was invalid. The node gives reasons only for the
    /// first ones.
    private static func report(refused errors: [JSONValue], of count: Int) -> ImportReport {
        var reasons: [Int: String] = [:]
        for error in errors {
            let line = (error.text("field") ?? "").split(separator: " ").last.flatMap { Int($0) }
            if let line { reasons[line] = error.text("message") }
        }
        let failures = (1...max(1, count)).map { (line: $0, reason: reasons[$0] ?? "it can't be imported") }
        return ImportReport(applied: 0, failures: failures)
    }
}
