package import Primitives
import Synchronization

/// Limits the total rate of a node's restores and full backups, and lowers it while the event loop has to
/// wait for a CPU. It also limits the total CPU time of the digests of all replicas.
///
/// A low thread priority is not enough: the transfers also use the event loop, the threads of the peer
/// transport, and the CPU quota.
package final class BulkPacer: Sendable {
    /// In bytes per second.
    private static let rates: ClosedRange<Int> = (4 << 20)...(256 << 20)
    private static let sampleInterval: Instant.TimeAmount = .seconds(1)
    /// The node is congested if the event loop waits for a CPU for more than one part in this many.
    private static let congestionDivisor: Int = 20
    /// Enough doublings to cross all of ``rates``.
    private static let maxSteps: Int = 6
    private static let cancellationInterval: Instant.TimeAmount = .milliseconds(100)
    /// The pause after a computation, in multiples of its duration.
    private static let pauseFactor: (usual: Int, besideSlowedTransfer: Int) = (3, 15)
    /// A longer step was slow only because its thread was preempted.
    private static let maxStep: Instant.TimeAmount = .milliseconds(10)

    private struct State {
        var rate: Int = BulkPacer.rates.upperBound
        var reservedUntil: Instant = .zero
        var pausedUntil: Instant = .zero
        var sampledAt: Instant
        var cpuWait: Instant.TimeAmount?

        mutating func adjustRate(cpuWait current: Instant.TimeAmount?, at now: Instant) {
            let elapsed: Instant.TimeAmount = now - exchange(&sampledAt, with: now)
            guard let previous = exchange(&cpuWait, with: current), let current else { return }
            let steps: Int = min(Int(elapsed.nanoseconds / sampleInterval.nanoseconds), maxSteps)
            let isCongested: Bool = (current - previous) * congestionDivisor > elapsed
            // The rate falls twice as fast as it rises.
            let wanted: Int = isCongested ? rate >> (2 * steps) : rate << steps
            rate = min(max(wanted, rates.lowerBound), rates.upperBound)
        }
    }

    private let cpuWait: @Sendable () -> Instant.TimeAmount?
    private let state: Mutex<State>

    /// `cpuWait` returns for how long the event loop has been runnable without running, in total.
    init(at now: Instant, cpuWait: @escaping @Sendable () -> Instant.TimeAmount?) {
        self.cpuWait = cpuWait
        state = Mutex(State(sampledAt: now, cpuWait: cpuWait()))
    }

    /// Observes an event loop that runs on the main thread.
    package convenience init() {
        self.init(at: Clock.now(), cpuWait: { SchedulerStatistics.mainThreadCPUWait() })
    }

    /// Accounts for transferred bytes, and returns when the transfer may continue.
    package func reserve(_ bytes: Int, at now: Instant) -> Instant {
        state.withLock { state in
            if now - state.sampledAt >= Self.sampleInterval { state.adjustRate(cpuWait: cpuWait(), at: now) }
            let duration: Instant.TimeAmount = .microseconds(bytes * 1_000_000 / state.rate)
            state.reservedUntil = max(state.reservedUntil, now) + duration
            return state.reservedUntil
        }
    }

    /// Accounts for a step of a computation, and returns when that may continue. All of them together get a
    /// quarter of a core, or less while transfers are at their lowest rate.
    package func pause(afterStepFrom start: Instant, to now: Instant) -> Instant {
        state.withLock { state in
            let isSlowed: Bool =
                state.rate == Self.rates.lowerBound && now < state.reservedUntil + Self.sampleInterval
            let factor: Int = isSlowed ? Self.pauseFactor.besideSlowedTransfer : Self.pauseFactor.usual
            let step: Instant.TimeAmount = min(now - start, Self.maxStep)
            state.pausedUntil = max(state.pausedUntil + step, now) + step * factor
            return state.pausedUntil
        }
    }

    /// Like ``reserve(_:at:)``, for a job that has a thread of its own.
    package func wait(after bytes: Int, isCancelled: () -> Bool) {
        let end: Instant = reserve(bytes, at: Clock.now())
        while Clock.now() < end, !isCancelled() {
            CurrentThread.sleep(for: min(end - Clock.now(), Self.cancellationInterval))
        }
    }
}
