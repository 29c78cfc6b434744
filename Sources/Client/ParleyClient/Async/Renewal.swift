import Primitives
import Synchronization

/// Keeps a lease, a lock or a task's claim alive while a closure runs, and cancels the closure if it is lost.
///
/// The TTL counts from when a successful request was sent, which is before the cluster starts to count it.
final class Renewal: Sendable {
    private let resource: String
    private let request: ParleyRequest
    private let sender: RequestSender
    private let interval: Duration
    /// Less than the TTL, to allow for clock drift and for the closure to stop.
    private let validity: Duration
    /// When a task's handler must stop despite renewals.
    private let deadline: ContinuousClock.Instant?
    private let state: Mutex<(sentAt: ContinuousClock.Instant, loss: AsyncParley.LostError?, hasEnded: Bool)>

    init(
        of resource: String, _ request: ParleyRequest, _ sender: RequestSender, timing: HoldTiming,
        sentAt: ContinuousClock.Instant, timeLimit: Instant.TimeAmount? = nil
    ) {
        deadline = timeLimit.map { .now + HoldTiming(lifetime: $0).validity.duration }
        (self.resource, self.request, self.sender) = (resource, request, sender)
        // The cap limits how long a broken lock or a cancelled task goes unnoticed.
        interval = min(timing.renewalInterval.duration, .seconds(5))
        validity = timing.validity.duration
        state = Mutex((sentAt, nil, false))
    }

    /// When the last successful request was sent.
    var sentAt: ContinuousClock.Instant { state.withLock { $0.sentAt } }

    var hasReachedTimeLimit: Bool { deadline.map { $0 <= .now } ?? false }

    var isHeld: Bool { loss == nil && !state.withLock { $0.hasEnded } }

    /// Reads the clock, because the renewing task may not have run since the process was paused.
    private var loss: AsyncParley.LostError? {
        state.withLock { state in
            if state.loss == nil, hasReachedTimeLimit {
                state.loss = AsyncParley.LostError(resource, cause: "it reached its time limit")
            }
            if state.loss == nil, .now >= state.sentAt + validity {
                state.loss = AsyncParley.LostError(resource, cause: "it was not renewed in time")
            }
            return state.loss
        }
    }

    /// Renews a provisional grant, or one whose time is unknown after a long wait.
    func confirm(isProvisional: Bool = false) async throws {
        if isProvisional || .now >= sentAt + interval { try await renew(until: .now + validity) }
    }

    /// Runs `body`, and throws ``AsyncParley/LostError`` unless the resource was held throughout.
    func run<Output: Sendable>(_ body: @escaping @Sendable () async throws -> Output) async throws -> Output {
        defer { state.withLock { $0.hasEnded = true } }
        try Task.checkCancellation()
        try await confirm()
        // These are not child tasks, because renewal must continue until a cancelled `body` has returned.
        let work = Task { try await body() }
        let renewing = Task(executorPreference: TransferThread.shared) { [self] in
            await renewUntilLost()
            work.cancel()
            await renewWhileStopping()
        }
        let result = await withTaskCancellationHandler {
            await work.result
        } onCancel: {
            work.cancel()
        }
        let loss = loss
        renewing.cancel()
        if let loss { throw loss }
        return try result.get()
    }

    private func limited(_ time: ContinuousClock.Instant) -> ContinuousClock.Instant {
        min(time, deadline ?? time)
    }

    private func renewUntilLost() async {
        do {
            while true {
                try await TransferThread.shared.sleep(until: limited(sentAt + interval))
                guard loss == nil else { return }
                try await renew(until: limited(sentAt + validity))
            }
        } catch {
            state.withLock {
                $0.loss = $0.loss ?? error as? AsyncParley.LostError ?? .init(resource, cause: "\(error)")
            }
        }
    }

    /// Keeps a successor waiting for a closure that is slow to stop, if the cluster can still be reached.
    private func renewWhileStopping() async {
        while !Task.isCancelled {
            let start: ContinuousClock.Instant = .now
            guard (try? await renew(until: start + validity)) != nil else { return }
            try? await TransferThread.shared.sleep(until: start + interval)
        }
    }

    private func renew(until deadline: ContinuousClock.Instant) async throws {
        while true {
            let start = ContinuousClock.now
            do {
                try await sender.renew(request, within: deadline - start)
                return state.withLock { $0.sentAt = start }
            } catch let error as ClientError {
                // The sender gives up early if a `Retry-After` ends after the deadline. Another attempt
                // is better than a certain loss.
                let retry = ContinuousClock.now + interval / 4
                guard error.isTemporary, retry < deadline else {
                    throw AsyncParley.LostError(resource, cause: "\(error)")
                }
                try await TransferThread.shared.sleep(until: retry)
            }
        }
    }
}
