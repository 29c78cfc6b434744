// The log's in-memory metadata, maintained in the same way during recovery and appends.

import Consensus
import Primitives

/// The entries' terms, the hard state, and a sparse index of the entries' locations.
struct LogMetadata {
    /// A point in the sparse index: the file location of one log entry, from which later entries can be read
    /// sequentially.
    struct Mark: Equatable {
        /// The index of the log entry at this location.
        var index: LogIndex
        /// The sequence number of the segment.
        var sequence: UInt64
        /// Where the entry's record starts in the segment.
        var offset: Int
        /// The checksum of the preceding record, needed to verify the record at `offset`.
        var chain: UInt32
    }

    /// The terms of the entries, which also define the log's bounds.
    var terms: LogTerms
    /// The newest hard state; nil if the log has none yet.
    var hardState: HardState?
    /// The sparse index, ascending by log index and file location. The log entries between two marks are
    /// stored consecutively in one segment, with only hard state records and process restart records between
    /// them.
    private(set) var marks: [Mark] = []
    private var bytesSinceMark = 0

    init(after base: LogPosition) { terms = LogTerms(after: base) }

    /// Returns the state for a trailer. A lost tail takes the place of the last position.
    func promise(lostTail: LogPosition?) -> Promise {
        var vote: NodeID? = hardState?.vote
        if isPlanted(.voteNotWritten) { vote = nil }
        return Promise(last: lostTail ?? terms.last, term: hardState?.term ?? .zero, vote: vote)
    }

    /// Records an entry, replacing those at its index and above.
    mutating func add(index: LogIndex, term: Term, at mark: Mark, bytes: Int, spacing: Int) {
        var breaks = marks.last?.sequence != mark.sequence
        if index <= terms.lastIndex {
            terms.truncate(from: index)
            while let last = marks.last, last.index >= index { marks.removeLast() }
            breaks = true
        }
        terms.append(term: term)
        if breaks || bytesSinceMark >= spacing {
            marks.append(mark)
            bytesSinceMark = 0
        }
        bytesSinceMark += bytes
    }

    /// Returns the position in `marks` from which to scan for `index`.
    func mark(before index: LogIndex) -> Int? {
        var low = 0
        var high = marks.count
        while low < high {
            let middle = (low + high) / 2
            if marks[middle].index <= index { low = middle + 1 } else { high = middle }
        }
        return low > 0 ? low - 1 : nil
    }

    /// Records that the segments before `sequence` were removed and the log begins after `base`.
    mutating func removeSegments(before sequence: UInt64, base: LogPosition) {
        terms.compact(upTo: base.index)
        let gone = marks.firstIndex { $0.sequence >= sequence } ?? marks.count
        marks.removeFirst(gone)
    }
}
