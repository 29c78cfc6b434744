import Primitives

/// Decides which proposals enter a congested log, so that bulk writes neither exclude nor delay renewals.
///
/// Entries commit in order, so only a window of ordinary writes is in the log. Others wait in a backlog,
/// which urgent proposals overtake. When log and backlog are full, urgent proposals use a reserve.
struct ProposalScheduler: Sendable {
    typealias Proposal = Replica.QueuedProposal

    /// An amount of proposals.
    struct Load: Sendable {
        var count: Int = 0
        var bytes: Int = 0

        mutating func add(bytes size: Int) {
            count += 1
            bytes += size
        }

        mutating func remove(bytes size: Int) {
            count -= 1
            bytes -= size
        }

        func fits(_ limit: Load) -> Bool { count <= limit.count && bytes <= limit.bytes }

        static func + (a: Load, b: Load) -> Load { Load(count: a.count + b.count, bytes: a.bytes + b.bytes) }
    }

    static let minCatchUpBytes: Int = 64 << 10

    /// A smaller window, while a follower catches up.
    var catchUpBytes: Int = .max
    /// The limit of the uncommitted entries and the backlog together.
    private let capacity: Load
    private let maxWindowBytes: Int
    private let reserve: Load
    private var backlog: [Proposal] = []
    private(set) var backlogLoad: Load = Load()
    /// The uncommitted entries that use the reserve, in log order.
    private var reserved: [(index: LogIndex, bytes: Int)] = []
    private var reservedLoad: Load = Load()

    init(capacity: Load, windowBytes: Int, reserve: Load) {
        self.capacity = capacity
        maxWindowBytes = windowBytes
        self.reserve = reserve
    }

    var hasBacklog: Bool { !backlog.isEmpty }
    private var windowBytes: Int { min(maxWindowBytes, catchUpBytes) }

    /// Whether a log with this uncommitted load, which includes the new proposals, needs scheduling.
    func isCongested(by load: Load) -> Bool { hasBacklog || load.bytes > windowBytes || !load.fits(capacity) }

    /// Returns the proposals to append after `lastIndex` now, and those to reject. The others wait.
    mutating func schedule(
        urgent: [Proposal], ordinary: [Proposal], uncommitted: Load, lastIndex: LogIndex
    ) -> (admitted: [Proposal], rejected: [Proposal]) {
        var admitted: [Proposal] = []
        var rejected: [Proposal] = []
        var log: Load = uncommitted
        for proposal in urgent {
            let size = Load(count: 1, bytes: proposal.payload.count)
            if !(log + backlogLoad + size).fits(capacity) {
                guard (reservedLoad + size).fits(reserve) else {
                    rejected.append(proposal)
                    continue
                }
                reserved.append((lastIndex + UInt64(admitted.count + 1), size.bytes))
                reservedLoad.add(bytes: size.bytes)
            }
            admitted.append(proposal)
            log.add(bytes: size.bytes)
        }
        var arriving = Load()
        for proposal in ordinary { arriving.add(bytes: proposal.payload.count) }
        // An idle log accepts a batch of any size, which could otherwise never be written.
        if (uncommitted.count == 0 && !hasBacklog) || (log + backlogLoad + arriving).fits(capacity) {
            backlog += ordinary
            backlogLoad = backlogLoad + arriving
        } else {
            rejected += ordinary
        }
        return (admitted + takeBacklog(bytes: windowBytes - log.bytes), rejected)
    }

    /// Frees the reserve that the entries up to `commit` used.
    mutating func recordCommit(_ commit: LogIndex) {
        let count: Int = reserved.firstIndex { $0.index > commit } ?? reserved.count
        for entry in reserved.prefix(count) { reservedLoad.remove(bytes: entry.bytes) }
        reserved.removeFirst(count)
    }

    /// Removes and returns the oldest waiting proposals, until their size reaches `bytes`.
    mutating func takeBacklog(bytes: Int) -> [Proposal] {
        var taken = Load()
        while taken.count < backlog.count, taken.bytes < bytes {
            let size: Int = backlog[taken.count].payload.count
            taken.add(bytes: size)
            backlogLoad.remove(bytes: size)
        }
        defer { backlog.removeFirst(taken.count) }
        return Array(backlog.prefix(taken.count))
    }
}
