import ParleyClient

/// The combined result of the attempts at one import request, which share an idempotency key.
struct ImportAttempts {
    /// The errors of an imported line that a retry can resolve.
    static let transientErrors: Set<String> = [
        "no_leader", "no_quorum", "outcome_unknown", "overloaded", "namespace_unavailable", "shutting_down",
    ]

    /// The lines that no attempt is known to have stored, numbered from 1, with the last reason.
    private(set) var failures: [Int: String]
    /// The failed lines that may have been stored.
    private(set) var unknown: Set<Int> = []
    /// Whether the last attempt met the size limit. A shard's share of it grows if the namespace has room.
    private(set) var isShareFull: Bool = false

    init(lineCount: Int) {
        failures = Dictionary(uniqueKeysWithValues: (1...lineCount).map { ($0, "") })
    }

    mutating func record(_ report: ImportReport) {
        var remaining: [Int: String] = [:]
        isShareFull = false
        for (line, reason) in report.failures where failures[line] != nil {
            remaining[line] = reason
            let code: String? = report.codes[line]
            if code == "outcome_unknown" { unknown.insert(line) }
            // The quota of a prefix has the same code.
            if code == "quota_exceeded", reason.contains("shard's share") { isShareFull = true }
        }
        failures = remaining
        unknown = unknown.filter { Self.transientErrors.contains(report.codes[$0] ?? "") }
    }

    mutating func recordLostResponse() { unknown = Set(failures.keys) }
}
