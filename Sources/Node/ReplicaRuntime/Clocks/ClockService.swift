package import API
package import Clocks
import NodeCore
import NodeServices
import NodeSettings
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
    /// Monitors and corrects the wall clock.
    package let wallClock = ClockMonitor()
    /// The requests in flight that carried a hybrid logical clock timestamp.
    private var timestamped: Set<RequestHandle> = []

    init(environment: NodeEnvironment, core: ReplicaCore, node: any ProcessView, processID: UInt64) {
        self.environment = environment
        self.core = core
        self.node = node
        logical = ProcessClocks(name: environment.configuration.name, startCount: processID)
        // Advance the logical clocks once, because startup counts as the first event.
        tick()
    }

    package func register(with scheduler: TurnScheduler) {
        scheduler.onRequestClosed { [self] in timestamped.remove($0) }
    }

    /// Sets the environment's wall-clock times at the start of an event loop iteration.
    package func updateWallTime() {
        environment.wall = wallClock.wallTime(at: now, node.gossip.probes)
        environment.logTime = wallClock.logTime(
            wall, after: core.keyspace.lastTime, at: now, node.gossip.probes)
        if core.keyspace.history.isPendingRestore { core.node.setRestoreClock(wall) }
    }

    package var stamp: Stamp { logical.stamp }

    package func tick() { logical.tick(at: wall) }
    func departure() -> HybridTime { logical.timestampForSend(at: wall) }
    package func observe(_ stamp: Stamp) throws(ClockError) { try logical.observe(stamp, at: wall) }

    package func merge(_ stamp: Stamp) { try? observe(stamp) }

    /// Merges a peer's logical timestamps into this node's clocks, or records that the peer's clock is wrong.
    package func observe(_ stamp: Stamp, from peer: NodeID) {
        do throws(ClockError) {
            try observe(stamp)
        } catch {
            wallClock.recordRejection(error, of: name(of: peer), at: now)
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
        } catch {
            wallClock.recordRejection(error, of: name(of: envelope.from), at: now)
        }
    }
}
