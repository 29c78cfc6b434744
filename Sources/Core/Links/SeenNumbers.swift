// Duplicate detection for broadcast messages, in bounded memory.

internal import Primitives

/// The sequence numbers seen from one process: all up to `floor`, plus individual ones above it.
struct SeenNumbers: Sendable {
    private(set) var floor: UInt64 = 0
    private var beyond: Set<UInt64> = []

    /// Records a sequence number, and returns false if it was already seen. If more than `limit` numbers are
    /// stored above a gap, the missing numbers in the gap count as seen. A late message may then be dropped,
    /// but none is accepted twice.
    mutating func insert(_ number: UInt64, limit: Int) -> Bool {
        guard number > floor, beyond.insert(number).inserted else { return false }
        if beyond.count > limit, let minimum = beyond.min() { floor = minimum - 1 }
        while beyond.remove(floor + 1) != nil { floor += 1 }
        return true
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
        return processes[index].numbers.insert(id.number, limit: limit) ? .new : .duplicate
    }
}
