// Duplicate detection for broadcast messages, in bounded memory.

internal import Primitives

/// The sequence numbers seen from one process: all up to `floor`, plus individual ones above it.
struct SeenNumbers: Sendable {
    private(set) var floor: UInt64 = 0
    private var beyond: Set<UInt64> = []

    /// Records a number, and returns false if it was already seen. If more than `limit` numbers lie beyond a
    /// gap, the gap is treated as seen, so a message may be skipped but is never accepted twice.
    mutating func insert(_ number: UInt64, most: Int) -> Bool {
        guard number > floor, beyond.insert(number).inserted else { return false }
        if beyond.count > most, let least = beyond.min() { floor = least - 1 }
        while beyond.remove(floor + 1) != nil { floor += 1 }
        return true
    }
}

/// The sequence numbers seen, by kind, origin and process.
struct SeenMessages: Sendable {
    /// The number of processes remembered per node.
    static let mostProcesses = 4

    private struct Stream: Hashable {
        var kind: BroadcastKind
        var origin: NodeID
    }

    enum Verdict {
        case new, duplicate, late
    }

    private var streams: [Stream: [(process: UInt64, numbers: SeenNumbers)]] = [:]

    mutating func note(_ id: BroadcastID, most: Int) -> Verdict {
        let stream = Stream(kind: id.kind, origin: id.origin)
        var processes = streams[stream, default: []]
        defer { streams[stream] = processes }
        var place = processes.firstIndex { $0.process >= id.process } ?? processes.count
        if place == processes.count || processes[place].process != id.process {
            processes.insert((id.process, SeenNumbers()), at: place)
            if processes.count > Self.mostProcesses {
                processes.removeFirst()
                guard place > 0 else { return .late }
                place -= 1
            }
        }
        return processes[place].numbers.insert(id.number, most: most) ? .new : .duplicate
    }
}
