import Consensus
import DiskSimulator
import Primitives
import Testing
import WAL

let directory = "/data/log"
let identity = DirectoryIdentity(
    cluster: ClusterID(0xc0ffee), node: NodeID(3), nodeName: "n3", group: .first, salt: 0x5eed_5a17)
let small = Limits(segmentBytes: 4096, spareSliceBytes: 2048, markSpacing: 700, readBytes: 1024)

func index(_ number: Int) -> LogIndex { LogIndex(UInt64(number)) }

func entry(_ index: Int, term: Int = 1, bytes: Int = 20, kind: Entry.Kind = .command) -> Entry {
    let payload = (0..<bytes).map { UInt8(truncatingIfNeeded: index &* 31 &+ term &* 7 &+ $0) }
    return Entry(index: LogIndex(UInt64(index)), term: Term(UInt64(term)), kind: kind, payload: payload)
}

func entries(_ range: ClosedRange<Int>, term: Int = 1, bytes: Int = 20) -> [Entry] {
    range.map { entry($0, term: term, bytes: bytes) }
}

/// An empty log on a new disk.
func makeDisk(limits: Limits = small) throws -> SimulatedDisk {
    let disk = SimulatedDisk(seed: 1, directories: [directory])
    try WriteAheadLog.create(disk: disk, directory: directory, identity: identity, limits: limits)
    return disk
}

func openLog(_ disk: SimulatedDisk, limits: Limits = small) throws(WALError) -> WriteAheadLog<SimulatedDisk> {
    try WriteAheadLog(disk: disk, directory: directory, identity: identity, limits: limits)
}

/// All entries the log has.
func contents(_ wal: borrowing WriteAheadLog<SimulatedDisk>) throws -> [Entry] {
    try wal.entries(from: wal.terms.firstIndex, to: wal.terms.lastIndex.next)
}

/// The expected contents of a log.
struct Model: Equatable {
    var base = LogPosition.origin
    var entries: [Entry] = []
    var hardState = HardState()

    var last: LogPosition { entries.last.map { LogPosition(index: $0.index, term: $0.term) } ?? base }

    mutating func add(_ entry: Entry) {
        entries.removeLast(Int(last.index.next - entry.index))
        entries.append(entry)
    }

    /// The hard state as recovery gives it: never behind the last entry's term.
    var recoveredState: HardState {
        guard hardState.term < last.term else { return hardState }
        return HardState(term: last.term, vote: nil, commit: hardState.commit)
    }

    /// Whether an opened log matches this model and was compacted no further than `cut`.
    func matches(_ wal: borrowing WriteAheadLog<SimulatedDisk>, cut: LogIndex) -> Bool {
        let log = wal.recovered.log
        guard log.lastIndex == last.index, wal.recovered.hardState.commit == hardState.commit,
            log.base.index >= base.index, log.firstIndex <= max(cut, base.index.next)
        else { return false }
        let skipped = Int(log.base.index - base.index)
        let before = skipped == 0 ? base.term : entries[skipped - 1].term
        guard log.base.term == before else { return false }
        let wanted = Array(entries[skipped...])
        return (try? contents(wal)) == wanted && log.last == last
    }
}

/// One operation on a log.
enum Step {
    case append(HardState?, [Entry])
    case sync
    case cut(LogIndex)
    case reset(LogPosition)
    case spare
}

/// Tracks a log's operations and the states that a crash may leave.
struct Tracker {
    /// The log's contents, including pending records.
    var current = Model()
    /// The possible states after a crash. The first is durable, and each later one has one more record.
    var possible = [Model()]
    var cut = LogIndex.zero

    mutating func perform(_ step: Step, on wal: inout WriteAheadLog<SimulatedDisk>) throws(WALError) {
        switch step {
        case .append(let state, let entries):
            for entry in entries {
                current.add(entry)
                possible.append(current)
            }
            if let state {
                current.hardState = state
                possible.append(current)
            }
            try wal.append(hardState: state, entries: entries)
        case .sync:
            try wal.sync()
            possible = [current]
        case .cut(let index):
            cut = max(cut, index)
            try wal.compact(below: index)
            possible = [current]
        case .reset(let position):
            var next = Model(base: position, hardState: current.hardState)
            next.hardState.commit = min(next.hardState.commit, position.index)
            possible.append(next)
            try wal.reset(to: position)
            current = next
            possible = [next]
        case .spare:
            while try wal.prepareSpare() {}
        }
    }

    /// Checks that the log is in one of the possible states, and continues from it.
    mutating func expect(_ wal: borrowing WriteAheadLog<SimulatedDisk>, _ context: @autoclosure () -> String)
        -> Bool
    {
        let found = wal.recovered.hardState
        #expect(wal.recovered.loss == nil, "\(context()): a crash is no damage")
        for (position, model) in possible.enumerated().reversed() where model.matches(wal, cut: cut) {
            // The trailer may add the term and the vote of a later record.
            let states = possible[position...].map(\.recoveredState)
            guard states.contains(where: { $0.term == found.term && $0.vote == found.vote }) else { continue }
            current = model
            current.hardState = found
            let skipped = Int(wal.recovered.log.base.index - model.base.index)
            current.base = wal.recovered.log.base
            current.entries.removeFirst(skipped)
            possible = [current]
            return true
        }
        Issue.record("\(context()): found \(wal.recovered), expected one of \(possible.map(\.last))")
        return false
    }
}

/// Opens the log. With a seed, it first crashes at each disk operation of the opening in turn.
func reopen(_ disk: SimulatedDisk, limits: Limits = small, crashing seed: UInt64? = nil) throws
    -> WriteAheadLog<
        SimulatedDisk
    >
{
    guard let seed else { return try openLog(disk, limits: limits) }
    for operation in 0... {
        disk.die(after: operation)
        do {
            return try openLog(disk, limits: limits)
        } catch {
            guard disk.isDead else { throw error }
            var random = SeededRandom(seed: seed &+ UInt64(operation))
            disk.crash(using: &random, power: true)
        }
    }
    fatalError("unreachable")
}
