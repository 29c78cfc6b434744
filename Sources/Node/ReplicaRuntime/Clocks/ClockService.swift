package import API
import Backups
package import Clocks
import NodeServices
import NodeSettings
import Platform
package import Primitives
import Replication
import Store

/// Keeps the process's logical clocks, and corrects the wall clock when the cluster finds it wrong.
package final class ClockService: EnvironmentAccess {
    private static let maxAwaiting: Int = 1_000
    private static let maxMarkWait: Instant.TimeAmount = .seconds(1)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let node: any ProcessView
    /// This node's logical clocks.
    private var logical: ProcessClocks
    /// The clocks' high-water marks; nil in the replica of a namespace.
    private let files: AlternatingFiles<ClockMarks>?
    /// The responses that wait for marks that cover their timestamps, but no longer than until a deadline.
    private var awaitingMarks: [(deadline: Instant, respond: () -> Void)] = []
    /// When to look at the marks again; never while they cover the clocks.
    private var nextMarkCheck: Instant = .never
    /// Monitors and corrects the wall clock.
    package let wallClock = ClockMonitor()
    /// The time that the catalogue has chosen for the counters of a restored namespace.
    package var countersFrom: WallTime?
    /// The requests in flight that carried a hybrid logical clock timestamp.
    private var timestamped: Set<RequestHandle> = []

    init(
        environment: NodeEnvironment, core: ReplicaCore, node: any ProcessView, processID: UInt64,
        pool: WorkerPool
    ) {
        self.environment = environment
        self.core = core
        self.node = node
        logical = ProcessClocks(name: environment.configuration.name, startCount: processID)
        files =
            environment.policy.isMovable
            ? nil
            : AlternatingFiles(
                "clocks", in: environment.configuration.dataDirectory, pool: pool,
                encode: { $0.encode(into: &$1) }, decode: { try ClockMarks(from: &$0) })
        if let marks = files?.durable() { logical.restore(marks, at: wall) }
        // Advance the logical clocks once, because startup counts as the first event.
        logical.tick(at: wall)
        // After a failure, the background writes go on trying.
        try? files?.write(ClockMarks(reserving: logical, after: files?.durable(), at: wall))
    }

    var deadline: Instant { nextMarkCheck }

    func requestClosed(_ handle: RequestHandle) { timestamped.remove(handle) }

    /// Sets the environment's wall-clock times at the start of an event loop iteration.
    package func updateWallTime() {
        environment.wall = wallClock.wallTime(at: now, node.gossip.probes)
        environment.logTime = wallClock.logTime(
            wall, after: core.keyspace.lastTime, at: now, node.gossip.probes)
        if core.keyspace.history.isPendingRestore { core.node.setRestoreClock(countersFrom ?? wall) }
    }

    package var stamp: Stamp { logical.stamp }

    package func tick() {
        logical.tick(at: wall)
        reserve()
    }

    func departure() -> HybridTime { logical.timestampForSend(at: wall) }

    /// Merges a client's timestamps into this node's clocks, or rejects all of them.
    package func observe(_ stamp: Stamp) throws(ClockError) {
        try logical.observe(stamp, at: wall)
        reserve()
    }

    /// Merges each of a peer's timestamps into this node's clocks, and records if one of them is wrong.
    package func observe(_ stamp: Stamp, from peer: NodeID) {
        if let error = logical.merge(stamp, at: wall) {
            wallClock.recordRejection(error, of: name(of: peer), at: now)
        }
        reserve()
    }

    /// Merges each of a node's timestamps into this node's clocks, and ignores those that are wrong.
    package func merge(_ stamp: Stamp) {
        _ = logical.merge(stamp, at: wall)
        reserve()
    }

    /// Replaces the high-water marks by the clocks' exact values, when the node stops.
    package func storeFinalValues() {
        try? files?.write(ClockMarks(exactly: logical))
    }

    /// Calls `respond` once a crash cannot set the clocks back behind their current values.
    package func afterStoring(_ respond: @escaping () -> Void) {
        guard nextMarkCheck < .never, files?.hasFailed == false, awaitingMarks.count < Self.maxAwaiting else {
            return respond()
        }
        awaitingMarks.append((now + Self.maxMarkWait, respond))
        nextMarkCheck = min(nextMarkCheck, now + .milliseconds(1))
    }

    /// Keeps the stored marks ahead of the clocks, which pass them only in a jump.
    private func reserve() {
        guard let files, nextMarkCheck == .never else { return }
        let marks: ClockMarks? = files.durable()
        let isCovered: Bool = marks?.covers(logical, at: wall) == true
        if !isCovered || marks?.needsRenewal(for: logical, at: wall) == true {
            files.writeInBackground(ClockMarks(reserving: logical, after: marks, at: wall))
        }
        guard !isCovered || files.hasFailed else { return }
        nextMarkCheck = now + (files.hasFailed ? .seconds(1) : .milliseconds(awaitingMarks.isEmpty ? 20 : 1))
    }

    func checkMarks() {
        guard nextMarkCheck <= now else { return }
        nextMarkCheck = .never
        reserve()
        let isOver: Bool = nextMarkCheck == .never || files?.hasFailed == true
        while let first = awaitingMarks.first, isOver || first.deadline <= now {
            awaitingMarks.removeFirst().respond()
        }
    }

    /// Merges a request's hybrid timestamp into this node's clock, and notes that the response must carry a
    /// timestamp too.
    func observe(_ time: HybridTime, on handle: RequestHandle) throws(ClockError) {
        try observe(Stamp(hybrid: time))
        timestamped.insert(handle)
    }

    func isTimestamped(_ handle: RequestHandle) -> Bool {
        !timestamped.isEmpty && timestamped.contains(handle)
    }

    /// Returns the hybrid timestamp for a response; nil if the request carried no timestamp.
    func takeResponseTime(for handle: RequestHandle) -> HybridTime? {
        guard !timestamped.isEmpty, timestamped.remove(handle) != nil else { return nil }
        tick()
        return logical.hybrid
    }

    package func status(after query: ClockQuery) -> ClockStatus {
        var rejection: ClockError?
        switch query {
        case .read, .now, .skew: break
        case .tick: tick()
        case .observe(let stamp):
            do { try observe(stamp) } catch { rejection = error }
        }
        var status = ClockStatus(
            wall: Clock.wallTime(), monotonic: now, errorBound: Clock.errorBound(), stamp: stamp)
        status.correction = wallClock.correction
        status.rejection = rejection
        node.gossip.addOffsets(to: &status, memberList)
        return status
    }

    /// Merges the timestamp on a batch of peer messages into this node's clock, or counts the timestamp as
    /// rejected. The messages are processed either way, because consensus does not depend on clocks.
    func observeClock(of envelope: Envelope) {
        guard let time = envelope.clock else { return }
        do throws(ClockError) {
            try logical.follow(time, at: wall)
            if logical.isAhead(of: wall) { reserve() }
        } catch {
            wallClock.recordRejection(error, of: name(of: envelope.from), at: now)
        }
    }
}
