// The simulated disk as a value type. ``SimulatedDisk`` only wraps it in a class, so that each call costs one
// of Swift's run-time exclusive access checks instead of one per property.

import Primitives
import WAL

/// The complete state of a ``SimulatedDisk``.
struct DiskCore {
    var faults = DiskFaults.none { didSet { updateArmed() } }
    var latency = DiskLatency.none
    var capacity = Int.max
    var isReadOnly = false
    var garblesSectors = true
    var counters = DiskCounters()
    var changes = 0
    var isDead = false

    var state = DiskState()
    /// The file number of each handle, indexed by handle number minus `firstHandle`; -1 for a closed handle.
    /// Handle numbers are never reused.
    var handles: [Int32] = []
    var firstHandle: Int32 = 3
    var openFiles = 0
    var locks: [(file: Int32, handle: Int32)] = []
    var crashAtChange = Int.max
    var oneShots: [OneShot] = []
    /// Whether any fault can occur.
    var isArmed = false
    /// Whether data at rest can be damaged.
    var isDecaying = false
    var faultRecords: [DiskFaultRecord] = []
    /// The bytes of the last write to each file, by its number, except for a write to its last sectors.
    var lastWrites: [Int: Range<Int>] = [:]
    /// The random generator that decides how far an operation gets before a crash interrupts it, and the
    /// order of directory listings.
    var crashRandom: SeededRandom
    /// The random generator that decides which faults occur.
    var faultRandom: SeededRandom
    private var latencyRandom: SeededRandom
    private(set) var consumed: Int64 = 0

    init(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        crashRandom = random.split()
        faultRandom = random.split()
        latencyRandom = random.split()
    }

    var freeBytes: Int { max(0, capacity - state.used) }

    mutating func createDirectories(_ path: String) {
        var path = DiskState.absolute(path)[...]
        while path.utf8.last == 47 { path.removeLast() }
        guard !path.isEmpty, state.directory(path) == nil else { return }
        if let slash = path.utf8.lastIndex(of: 47) { createDirectories(String(path[..<slash])) }
        guard let location = state.location(of: String(path)) else { return }
        state.createDirectory(location, isDurable: true)
    }

    /// Ends the process and invalidates its handles.
    mutating func endProcess() {
        firstHandle += Int32(handles.count)
        handles.removeAll(keepingCapacity: true)
        openFiles = 0
        locks.removeAll()
        isDead = false
        crashAtChange = .max
        consumed = 0
        counters.crashes += 1
    }

    // MARK: - Time

    mutating func takeConsumed() -> Instant.TimeAmount {
        defer { consumed = 0 }
        return Instant.TimeAmount(nanoseconds: consumed)
    }

    mutating func spend(_ span: Instant.TimeAmount, bytes: Int = 0) {
        let transferTime = (Int64(bytes) * latency.perMebibyte.nanoseconds) >> 20
        consumed &+= (span.nanoseconds &+ transferTime) &* Int64(latency.factor)
    }

    mutating func spendSync(bytes: Int) {
        let half = latency.sync.nanoseconds / 2
        guard half > 0 else { return spend(.zero, bytes: bytes) }
        let jitter = Int64(latencyRandom.next(below: UInt64(2 * half)))
        spend(Instant.TimeAmount(nanoseconds: half + jitter), bytes: bytes)
    }

    mutating func maybeStall() {
        guard latency.stallsPerMillion > 0 else { return }
        guard latencyRandom.next(below: 1_000_000) < UInt64(latency.stallsPerMillion) else { return }
        counters.stalls += 1
        consumed &+= latencyRandom.next(in: latency.stall).nanoseconds
    }
}
