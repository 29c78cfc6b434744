package import NodeServices
package import Primitives

/// The phases of one event loop iteration (a turn), in the order in which they run.
package enum TurnPhase: Int, CaseIterable {
    /// Sockets and the mailbox have been read. Periodic checks and gossip timers run.
    case wake
    /// The results of the `wake` phase are sampled for diagnostics and published.
    case observe
    /// Runs just before newly arrived requests are dispatched.
    case admission
    /// The requests have been dispatched. Components handle their timers, and may pass inputs to the replica.
    case timers
    /// The replica handles its own timers and finishes its work for this iteration.
    case replicate
    /// The replicated state has changed, but no response has been built from it yet.
    case beforeEffects
    /// The replica's effects are performed: disk writes, peer messages and responses.
    case effects
    case afterEffects
    /// Long polls, watches and streams receive what is due.
    case deliver
    /// Datagrams are sent. The connections are flushed right after this phase.
    case flush
    /// All output has been handed to the kernel, so work here delays no response of this iteration.
    case idle
}

/// A part of the node that registers event loop hooks, deadlines, or cleanup for closed requests.
package protocol LoopComponent: EnvironmentAccess {
    func register(with scheduler: TurnScheduler)
}

/// Runs the hooks that components have registered. Hooks of the same kind run in registration order.
///
/// The hooks retain their components, so a component must not retain the scheduler.
package final class TurnScheduler {
    // An array of bare closures would call each one through a thunk.
    private struct Hook { let run: () -> Void }

    // Each closure calls its predecessor, because a loop would retain and release every one in every turn.
    private var phaseHooks = [Hook](repeating: Hook(run: {}), count: TurnPhase.allCases.count)
    private var earliestDeadline: () -> Instant = { .never }
    private var closeHooks: [(RequestHandle) -> Void] = []
    /// Whether the phases from `replicate` to `effects` run a second time, before any further request.
    var repeatsReplication: () -> Bool = { false }

    package init() {}

    /// Calls `hook` in every event loop iteration. The hook must return quickly when nothing is due.
    package func on(_ phase: TurnPhase, _ hook: @escaping () -> Void) {
        let previous: () -> Void = phaseHooks[phase.rawValue].run
        phaseHooks[phase.rawValue] = Hook {
            previous()
            hook()
        }
    }

    /// Wakes the event loop no later than the time that `deadline` returns. The closure is evaluated before
    /// each wait.
    package func addDeadline(_ deadline: @escaping () -> Instant) {
        earliestDeadline = { [previous = earliestDeadline] in min(previous(), deadline()) }
    }

    /// Calls `hook` when a request is aborted or its client is gone, but not after a normal response.
    package func onRequestClosed(_ hook: @escaping (RequestHandle) -> Void) { closeHooks.append(hook) }

    package var nextDeadline: Instant { earliestDeadline() }

    package func run(_ phase: TurnPhase) {
        runHooks(phase)
        guard phase == .effects, repeatsReplication() else { return }
        runHooks(.replicate)
        runHooks(.beforeEffects)
        runHooks(.effects)
    }

    private func runHooks(_ phase: TurnPhase) { phaseHooks[phase.rawValue].run() }

    package func requestClosed(_ handle: RequestHandle) {
        for hook in closeHooks { hook(handle) }
    }
}
