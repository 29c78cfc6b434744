import JSON

/// The result of an import.
public struct ImportReport: Sendable {
    /// The number of lines stored.
    public var applied: Int
    /// The failed lines, numbered from 1, with the reasons.
    public var failures: [(line: Int, reason: String)]
    /// The error codes of the failed lines, by line.
    package var codes: [Int: String] = [:]
}

extension ClusterClient {
    /// Stores the key and value of each NDJSON line. Retries with the same `idempotencyKey` are applied once.
    public mutating func bulkImport(
        lines: [UInt8], count: Int, idempotencyKey: String
    ) throws(ClientError) -> ImportReport {
        var request = ParleyRequest(
            "POST", "/kv",
            headers: [("Content-Type", "application/x-ndjson"), ("Idempotency-Key", idempotencyKey)],
            body: lines)
        request.isIdempotent = true
        let response = try perform(request)
        guard response.status == 200 else {
            let problem = Problem(response)
            guard problem.code == "invalid", let errors = try response.json().items("errors") else {
                throw .refused(problem)
            }
            return Self.report(rejected: errors, of: count)
        }
        // The response's last line is a summary. The other lines need parsing only if the summary reports a
        // failure.
        let results = response.body.split(separator: UInt8(ascii: "\n"))
        guard let last = results.last.flatMap({ try? JSONValue(parsing: Array($0)) }),
            let applied = last.number("applied"), let failed = last.number("failed")
        else { throw .malformed("the import summary is missing", response.endpoint) }
        var report = ImportReport(applied: Int(applied), failures: [])
        guard failed > 0 else { return report }
        for result in results.dropLast() {
            guard let json = try? JSONValue(parsing: Array(result)), let code = json.text("error") else {
                continue
            }
            let line: Int = Int(clamping: json.number("line") ?? 0)
            report.failures.append((line, json.text("detail") ?? code))
            report.codes[line] = code
        }
        return report
    }

    /// Builds the report for an import in which every line was invalid. The node gives reasons only for the
    /// first few lines.
    private static func report(rejected errors: [JSONValue], of count: Int) -> ImportReport {
        var reasons: [Int: String] = [:]
        for error in errors {
            let line = (error.text("field") ?? "").split(separator: " ").last.flatMap { Int($0) }
            if let line { reasons[line] = error.text("message") }
        }
        let failures = (1...max(1, count)).map { (line: $0, reason: reasons[$0] ?? "it can't be imported") }
        return ImportReport(applied: 0, failures: failures)
    }
}
