// Coverage counts for one run, and their totals over many runs and worker processes.

import Primitives

/// The counts of coverage marks over any number of runs. Stored in plain arrays, so that merging costs a few
/// hundred additions.
public struct CoverageTotals: Sendable, Equatable {
    /// The number of hits of each mark, indexed by ``CoverageMark/rawValue``.
    public private(set) var hits: [Int]
    /// The number of runs that hit each mark.
    public private(set) var runs: [Int]
    /// The total number of runs.
    public private(set) var total: Int

    /// Creates empty totals.
    public init() {
        hits = [Int](repeating: 0, count: CoverageMark.allCases.count)
        runs = hits
        total = 0
    }

    /// Creates the totals of a single run from its hit counts.
    init(oneRun hits: [Int]) {
        self.hits = hits
        runs = hits.map { $0 > 0 ? 1 : 0 }
        total = 1
    }

    /// The number of hits of a mark.
    public subscript(_ mark: CoverageMark) -> Int { hits[mark.rawValue] }

    /// Adds the counts of other runs.
    public mutating func merge(_ other: CoverageTotals) {
        for index in hits.indices {
            hits[index] += other.hits[index]
            runs[index] += other.runs[index]
        }
        total += other.total
    }

    /// Returns the marks that `profile` can reach and that have fewer than `count` hits.
    public func missing(fewerThan count: Int, in profile: Profile) -> [CoverageMark] {
        CoverageMark.allCases.filter { $0.canBeReached(in: profile) && hits[$0.rawValue] < count }
    }

    /// Returns the coverage marks that were hit too rarely. Each mark needs one hit if there were at least
    /// 2,000 runs, and ten hits if there were at least 10,000. Nothing is required of fewer runs, or of
    /// profiles other than `std`.
    public func shortfall(in profile: Profile) -> [CoverageMark] {
        guard profile == .std, total >= 2_000 else { return [] }
        return missing(fewerThan: total >= 10_000 ? 10 : 1, in: profile)
    }
}

// MARK: - Text format

extension CoverageTotals {
    /// The totals as one line, for passing between processes: a hash of the mark names, the number of runs,
    /// and `index:runs:hits` for each mark that was hit.
    public var text: String {
        var parts = [Self.version, String(total)]
        for index in hits.indices where hits[index] > 0 {
            parts.append("\(index):\(runs[index]):\(hits[index])")
        }
        return parts.joined(separator: " ")
    }

    /// Parses ``text``. Returns nil if the line is malformed or comes from a build with different marks.
    public init?(text: String) {
        let parts = text.split(separator: " ")
        guard parts.count >= 2, parts[0] == Self.version, let total = Int(parts[1]), total >= 0 else {
            return nil
        }
        self.init()
        self.total = total
        for part in parts.dropFirst(2) {
            let numbers = part.split(separator: ":", omittingEmptySubsequences: false).map { Int($0) }
            guard numbers.count == 3, let index = numbers[0], let runs = numbers[1], let hits = numbers[2],
                self.hits.indices.contains(index)
            else { return nil }
            self.runs[index] = runs
            self.hits[index] = hits
        }
    }

    private static var version: String {
        let names = CoverageMark.allCases.map { "\($0)" }.joined(separator: ",")
        return hexadecimal(fnv1a(names.utf8), digits: 16)
    }

    /// Returns a table of the marks, most frequent first, followed by those that were never hit.
    public func report(for profile: Profile) -> [String] {
        let seen = CoverageMark.allCases.filter { hits[$0.rawValue] > 0 }
            .sorted { (hits[$0.rawValue], $1.rawValue) > (hits[$1.rawValue], $0.rawValue) }
        var lines = [
            "coverage of rare states in \(total) runs (columns: hits, runs with a hit, name, description)"
        ]
        for mark in seen {
            lines.append(
                "\(padded(hits[mark.rawValue], 10)) \(padded(runs[mark.rawValue], 8))  "
                    + "\(mark): \(mark.summary)"
            )
        }
        let missing = missing(fewerThan: 1, in: profile)
        lines.append(
            """
            rare states reached: \(seen.count) of \(CoverageMark.allCases.count); never reached: \
            \(missing.count)
            """
        )
        for mark in missing { lines.append("     never  \(mark): \(mark.summary)") }
        return lines
    }

    private func padded(_ number: Int, _ width: Int) -> String {
        let text = String(number)
        return String(repeating: " ", count: max(0, width - text.utf8.count)) + text
    }
}

/// The coverage counters of one run.
final class CoverageCounts {
    private var hits = [Int](repeating: 0, count: CoverageMark.allCases.count)

    var counts: CoverageTotals { CoverageTotals(oneRun: hits) }

    func hit(_ mark: CoverageMark) { hits[mark.rawValue] += 1 }

    func hit(_ mark: CoverageMark, if condition: Bool) {
        if condition { hits[mark.rawValue] += 1 }
    }

    subscript(_ mark: CoverageMark) -> Int { hits[mark.rawValue] }
}
