package import Primitives

/// Figures of one kind, and what they mean.
package protocol Judged: Sendable {
    /// What is wrong by these figures; nothing on a node that is well, however busy it is.
    func findings(by witness: Witness) -> [Finding]
}

/// The node that has the figures, at the time when it was asked.
package struct Witness: Sendable {
    /// Its name.
    package var node: String
    /// Where clients reach it.
    package var url: String
    /// What time it is.
    package var time: WallTime

    /// A node at a time.
    package init(node: String, url: String, time: WallTime) {
        (self.node, self.url, self.time) = (node, url, time)
    }

    /// When something was that is so long ago.
    func ago(_ span: Instant.Span) -> WallTime {
        WallTime(milliseconds: time.milliseconds - span.milliseconds)
    }

    /// How long ago a time was.
    func since(_ time: WallTime) -> Instant.Span {
        .milliseconds(Int(self.time.milliseconds - time.milliseconds))
    }
}

// MARK: - Words

/// As in `3 s`, `4 minutes`, `2 hours` or `5 days`.
func words(_ span: Instant.Span) -> String {
    guard span >= .seconds(1) else { return "\(span.milliseconds) ms" }
    for (unit, length, most) in [("s", 1, 120), ("minutes", 60, 120), ("hours", 3_600, 48)] {
        let count = rounded(span, length)
        if count < most { return "\(count) \(unit)" }
    }
    return "\(rounded(span, 86_400)) days"
}

/// How many units of so many seconds are nearest.
private func rounded(_ span: Instant.Span, _ unit: Int) -> Int {
    Int(span.milliseconds + Int64(unit) * 500) / (unit * 1_000)
}

/// As in `n1, n2 and n3`.
func list(_ names: [String]) -> String {
    guard let last = names.last, names.count > 1 else { return names.first ?? "" }
    return names.dropLast().joined(separator: ", ") + " and " + last
}

/// As in `384 MiB`.
func size(_ bytes: Int) -> String {
    bytes < 10 << 20 ? "\((bytes + 1 << 9) >> 10) KiB" : "\((bytes + 1 << 19) >> 20) MiB"
}

/// A word in the number that goes with so many things.
func plural(_ count: Int, _ one: String, _ many: String) -> String { count == 1 ? one : many }

/// A text as one word of a shell's command.
func quoted(_ text: String) -> String {
    let isPlain = text.utf8.allSatisfy {
        (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0)
            || [45, 46, 47, 58, 95].contains($0)
    }
    return isPlain && !text.isEmpty ? text : "'" + text.split("'") + "'"
}

extension String {
    /// Quotes inside of quotes.
    fileprivate func split(_ mark: Character) -> String {
        split(separator: mark, omittingEmptySubsequences: false).joined(separator: "'\\''")
    }
}
