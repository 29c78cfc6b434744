package import Primitives

/// A set of measurements that `parley doctor` evaluates.
package protocol DiagnosticCheck: Sendable {
    /// Returns the problems that the measurements show. A healthy node has none, however busy it is.
    func findings(by reporter: ReportingNode) -> [Finding]
}

/// The node that took the measurements, and the time of the report.
package struct ReportingNode: Sendable {
    package var node: String
    /// The node's client URL.
    package var url: String
    package var time: WallTime

    package init(node: String, url: String, time: WallTime) {
        (self.node, self.url, self.time) = (node, url, time)
    }

    /// Returns the wall-clock time `span` before the report.
    func ago(_ span: Instant.TimeAmount) -> WallTime {
        WallTime(milliseconds: time.milliseconds - span.milliseconds)
    }

    /// Returns the time elapsed between `time` and the report.
    func since(_ time: WallTime) -> Instant.TimeAmount {
        .milliseconds(Int(self.time.milliseconds - time.milliseconds))
    }
}

// MARK: - Formatting

/// Formats a duration, e.g. `3 s`, `4 minutes`, `2 hours` or `5 days`.
func formatDuration(_ span: Instant.TimeAmount) -> String {
    guard span >= .seconds(1) else { return "\(span.milliseconds) ms" }
    for (unit, length, limit) in [("s", 1, 120), ("minutes", 60, 120), ("hours", 3_600, 48)] {
        let count = rounded(span, length)
        if count < limit { return "\(count) \(unit)" }
    }
    return "\(rounded(span, 86_400)) days"
}

/// Rounds a duration to the nearest number of units, each `unit` seconds long.
private func rounded(_ span: Instant.TimeAmount, _ unit: Int) -> Int {
    Int(span.milliseconds + Int64(unit) * 500) / (unit * 1_000)
}

/// Formats a list, e.g. `n1, n2 and n3`.
func formatList(_ names: [String]) -> String {
    guard let last = names.last, names.count > 1 else { return names.first ?? "" }
    return names.dropLast().joined(separator: ", ") + " and " + last
}

/// Formats a byte count, e.g. `384 MiB`.
func formatBytes(_ bytes: Int) -> String {
    bytes < 10 << 20 ? "\((bytes + 1 << 9) >> 10) KiB" : "\((bytes + 1 << 19) >> 20) MiB"
}

/// Returns the singular or plural form to match `count`.
func plural(_ count: Int, _ one: String, _ many: String) -> String { count == 1 ? one : many }

/// Quotes a string as a single shell word, if necessary.
package func shellQuoted(_ text: String) -> String {
    let isPlain = text.utf8.allSatisfy {
        (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0)
            || [45, 46, 47, 58, 95].contains($0)
    }
    return isPlain && !text.isEmpty ? text : "'" + text.escapingQuotes("'") + "'"
}

extension String {
    /// Escapes quotes for use inside a single-quoted shell word.
    fileprivate func escapingQuotes(_ mark: Character) -> String {
        split(separator: mark, omittingEmptySubsequences: false).joined(separator: "'\\''")
    }
}

/// Lists the first few names, and counts the others.
func formatShortList(_ names: [String]) -> String {
    let shown: Int = 4
    return formatList(names.count > shown + 1 ? names.prefix(shown) + ["\(names.count - shown) more"] : names)
}
