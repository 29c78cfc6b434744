// Duplicate detection for broadcast messages, in bounded memory.

internal import Primitives

/// The sequence numbers seen from one process.
struct SeenNumbers: Sendable {
    /// Nothing is known about the numbers up to this one.
    private var floor: UInt64 = 0
    /// Sorted, and not adjacent.
    private var ranges: [ClosedRange<UInt64>] = []

    /// Records a sequence number. Beyond `limit` ranges it forgets the lowest, whose numbers are then late.
    mutating func insert(_ number: UInt64, limit: Int) -> SeenMessages.Verdict {
        guard number > floor else { return .late }
        var index: Int = ranges.lastIndex { $0.lowerBound <= number }.map { $0 + 1 } ?? 0
        if index > 0, ranges[index - 1].contains(number) { return .duplicate }
        var (lower, upper): (UInt64, UInt64) = (number, number)
        if index < ranges.count, ranges[index].lowerBound - 1 == number {
            upper = ranges.remove(at: index).upperBound
        }
        if index > 0, ranges[index - 1].upperBound == number - 1 {
            index -= 1
            lower = ranges.remove(at: index).lowerBound
        }
        ranges.insert(lower...upper, at: index)
        if ranges.count > limit { floor = ranges.removeFirst().upperBound }
        return .new
    }
}

/// The sequence numbers seen, for each broadcast kind, sending node and run (process) of that node.
struct SeenMessages: Sendable {
    /// The number of runs of each node (one per restart) whose sequence numbers are remembered.
    static let maxProcesses = 4

    private struct Stream: Hashable {
        var kind: BroadcastKind
        var origin: NodeID
    }

    enum Verdict {
        case new, duplicate, late
    }

    private var streams: [Stream: [(process: UInt64, numbers: SeenNumbers)]] = [:]

    mutating func record(_ id: BroadcastID, limit: Int) -> Verdict {
        let stream = Stream(kind: id.kind, origin: id.origin)
        var processes = streams[stream, default: []]
        defer { streams[stream] = processes }
        var index = processes.firstIndex { $0.process >= id.process } ?? processes.count
        if index == processes.count || processes[index].process != id.process {
            processes.insert((id.process, SeenNumbers()), at: index)
            if processes.count > Self.maxProcesses {
                processes.removeFirst()
                guard index > 0 else { return .late }
                index -= 1
            }
        }
        return processes[index].numbers.insert(id.number, limit: limit)
    }
}
