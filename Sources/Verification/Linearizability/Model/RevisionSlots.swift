/// Tracks which revisions completed writes reported creating ("claimed"), and which are left for writes with
/// unknown outcomes ("free").
struct RevisionSlots: Sendable {
    /// The first (`starts`) and last (`ends`) revision of each run of consecutive revisions that writes
    /// reported creating, in ascending order.
    private let starts: [UInt64]
    private let ends: [UInt64]

    /// `revisions` must be in ascending order.
    init(taken revisions: [UInt64]) {
        var starts: [UInt64] = []
        var ends: [UInt64] = []
        for revision in revisions {
            if let end = ends.last, revision <= end + 1 {
                ends[ends.count - 1] = revision
            } else {
                starts.append(revision)
                ends.append(revision)
            }
        }
        self.starts = starts
        self.ends = ends
    }

    func isTaken(_ revision: UInt64) -> Bool {
        guard let run = run(at: revision) else { return false }
        return revision <= ends[run]
    }

    /// Returns the first free revision above `revision`.
    func free(above revision: UInt64) -> UInt64 {
        guard revision < .max else { return .max }
        guard let run = run(at: revision + 1), revision + 1 <= ends[run] else { return revision + 1 }
        return ends[run] == .max ? .max : ends[run] + 1
    }

    /// Returns up to `limit` free revisions above `lower` and up to `upper`, in order.
    func free(above lower: UInt64, through upper: UInt64, limit: Int) -> [UInt64] {
        var result: [UInt64] = []
        var revision = free(above: lower)
        while revision <= upper, result.count < limit {
            result.append(revision)
            revision = free(above: revision)
        }
        return result
    }

    /// Returns the index of the last run that starts at or below `revision`.
    private func run(at revision: UInt64) -> Int? {
        var low = 0
        var high = starts.count
        while low < high {
            let middle = (low + high) / 2
            if starts[middle] <= revision { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? nil : low - 1
    }
}
