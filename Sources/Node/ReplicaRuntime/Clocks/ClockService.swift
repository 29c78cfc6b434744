package import API
package import Clocks
import NodeCore
import NodeServices
import NodeSettings
import NodeStorage
import Platform
package import Primitives
import Store
import Wire

/// Keeps the process's logical clocks, and corrects the wall clock when the cluster finds it wrong.
package final class ClockService: LoopComponent {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let node: any ProcessView
    /// This node's logical clocks.
    private var logical: ProcessClocks
    /// The clocks' high-water marks; nil in the replica of a namespace.
    private let files: ClockFiles<ClockMarks>?
    /// Whether the vector may have entries of other processes that `files` lacks.
    private var hasMergedVector: Bool = true
    /// Monitors and corrects the wall clock.
    package let wallClock = ClockMonitor()
    /// The requests in flight that carried a hybrid logical clock timestamp.
    private var timestamped: Set<RequestHandle> = []

    init(environment: NodeEnvironment, core: ReplicaCore, shared: SharedServices) {
        self.environment = environment
        self.core = core
        node = shared.node
        logical = ProcessClocks(name: environment.configuration.name, startCount: shared.processID)
        files =
            environment.policy.isMovable
            ? nil
            : ClockFiles(
                in: environment.configuration.dataDirectory, pool: shared.workers.maintenance,
                encode: { $0.encode(into: &$1) }, decode: { try ClockMarks(from: &$0) })
        if var marks = files?.durable() {
            if let recent = files?.recent { marks.narrow(to: recent, except: logical.name) }
            logical.restore(marks, at: wall)
        }
        // Advance the logical clocks once, because startup counts as the first event.
        tick()
    }

    package func register(with scheduler: TurnScheduler) {
        scheduler.onRequestClosed { [self] in timestamped.remove($0) }
        if files != nil { scheduler.on(.flush) { [self] in storeMergedVector() } }
    }

    /// Sets the environment's wall-clock times at the start of an event loop iteration.
    package func updateWallTime() {
        environment.wall = wallClock.wallTime(at: now, node.gossip.probes)
        environment.logTime = wallClock.logTime(
            wall, after: core.keyspace.lastTime, at: now, node.gossip.probes)
        if core.keyspace.history.isPendingRestore { core.node.setRestoreClock(wall) }
    }

    package var stamp: Stamp { logical.stamp }

    package func tick() {
        logical.tick(at: wall)
        storeMergedVector()
        reserve()
    }

    func departure() -> HybridTime { logical.timestampForSend(at: wall) }

    /// Merges a client's timestamps into this node's clocks, or rejects all of them.
    package func observe(_ stamp: Stamp) throws(ClockError) {
        try logical.observe(stamp, at: wall)
        didMerge(stamp)
    }

    /// Merges each of a peer's timestamps into this node's clocks, and records if one of them is wrong.
    package func observe(_ stamp: Stamp, from peer: NodeID) {
        if let error = logical.merge(stamp, at: wall) {
            wallClock.recordRejection(error, of: name(of: peer), at: now)
        }
        didMerge(stamp)
    }

    /// Merges each of a node's timestamps into this node's clocks, and ignores those that are wrong.
    package func merge(_ stamp: Stamp) {
        _ = logical.merge(stamp, at: wall)
        didMerge(stamp)
    }

    /// Replaces the high-water marks by the clocks' exact values, when the node stops.
    package func storeFinalValues() {
        files?.finishBackgroundWrite()
        try? files?.write(ClockMarks(exactly: logical))
    }

    private func didMerge(_ stamp: Stamp) {
        if stamp.vector != nil { hasMergedVector = true }
        reserve()
    }

    /// Runs before a timestamp leaves the process. The merges of one turn share a write.
    private func storeMergedVector() {
        if exchange(&hasMergedVector, with: false) { files?.writeRecent(ClockMarks(exactly: logical)) }
    }

    /// Keeps the stored marks ahead of the clocks. Waits for the disk only if a clock has jumped past them.
    private func reserve() {
        guard let files else { return }
        func marks() -> ClockMarks { ClockMarks(reserving: logical, after: files.latest, at: wall) }
        if files.durable()?.covers(logical, at: wall) != true {
            do { try files.write(marks()) } catch {
                report(.warning("cannot store the logical clocks, so a restart may set them back: \(error)"))
            }
        } else if files.latest?.needsRenewal(for: logical, at: wall) != false {
            files.writeInBackground(marks())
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
