import API
import NodeSettings
package import Primitives
import Replication

/// Stops a replica gracefully: another one takes over, and the requests in flight finish.
package final class DrainCoordinator: EnvironmentAccess {
    /// How long a stopping leader tries to transfer leadership.
    package static let transferTimeout: Instant.TimeAmount = .seconds(2)
    /// When requests still in flight are failed. Supervisors often kill a process after ten seconds.
    private static let requestTimeout: Instant.TimeAmount = .seconds(8)
    private static let downloadTimeout: Instant.TimeAmount = .seconds(600)
    private static let checkInterval: Instant.TimeAmount = .milliseconds(20)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let buffers: ResponseBuffers
    private let responder: Responder
    private let delegates: ReplicaDelegates
    private let handlers: RequestHandlers
    private let downloads: BackupDownloads
    package private(set) var began: Instant?
    /// Whether all requests have ended.
    package private(set) var isDrained: Bool = false
    package var areDependentsDrained: () -> Bool = { true }
    /// Whether backup downloads get more time than other requests. No other replica could continue them.
    package var awaitsDownloads: Bool = false

    init(
        core: ReplicaCore, buffers: ResponseBuffers, responder: Responder, delegates: ReplicaDelegates,
        handlers: RequestHandlers, downloads: BackupDownloads
    ) {
        environment = core.environment
        self.core = core
        self.buffers = buffers
        self.responder = responder
        self.delegates = delegates
        self.handlers = handlers
        self.downloads = downloads
    }

    var deadline: Instant { began == nil ? .never : now + Self.checkInterval }

    package func begin() {
        began = now
        environment.runState = .handingOver
        if canTransferLeadership { core.step(.transferLeadership(to: nil)) }
    }

    /// Ends the requests of a carried shard, which has no leadership to pass on.
    func beginForShard(at start: Instant) {
        guard began == nil else { return }
        began = start
        environment.runState = .draining
        handlers.endLongRequests()
    }

    private var canTransferLeadership: Bool { core.isLeader && memberList.members.count > 1 }

    func advance() {
        guard let began else { return }
        guard environment.isDraining else {
            if !canTransferLeadership || now >= began + Self.transferTimeout {
                environment.runState = .draining
                handlers.endLongRequests()
            }
            return
        }
        // Repeat this while draining, because requests in flight may since have started to wait for, or to
        // hold, a resource such as a lock.
        handlers.settleWhileDraining()
        let isLate: Bool = now >= began + Self.requestTimeout
        // Before a restart, they wait for the snapshot that only the restart loads.
        if isLate || environment.needsRestart { failPendingRequests() }
        guard !isDrained else { return }
        if awaitsDownloads, !downloads.isEmpty, now < began + Self.downloadTimeout { return }
        isDrained =
            isLate
            || handlers.isIdle && buffers.isEmpty && downloads.isEmpty && areDependentsDrained()
                && !environment.lacksCheckpoint
    }

    /// Fails the requests that are still in flight, so that their clients know whether they can retry
    /// elsewhere.
    private func failPendingRequests() {
        for request in core.pending.removeAll() {
            switch request {
            case .write(let handle, let plan): responder.reject(handle, .outcomeUnknown, plan.traits)
            case .importing(let importing):
                responder.reject(importing.handle, .outcomeUnknown, importing.plan.traits)
            case .read(let handle, let plan, _): responder.reject(handle, .shuttingDown, plan.traits)
            case .local(let handle, let plan), .log(let handle, let plan):
                responder.reject(handle, .shuttingDown, plan.traits)
            case .message(let handle, let plan): responder.reject(handle, .shuttingDown, plan.traits)
            case .messages(let handle, _, let traits): responder.reject(handle, .shuttingDown, traits)
            case .continuation(let resume), .inboxRead(_, let resume): resume(.shuttingDown)
            case .proposal(let completion), .inboxWrite(_, let completion):
                completion(.failure(Problem(.outcomeUnknown)))
            case .hashing(let completion): completion(.failure(Problem(.shuttingDown)))
            case .renewal, .largeBody, .background, .release: break
            }
        }
    }
}
