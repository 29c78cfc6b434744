package import API
package import Admission
package import HTTP
package import NodeServices
package import NodeSettings
package import Platform
import Primitives
package import Replication
package import Storage
package import Transport
import WAL

/// One member of a Raft group in this process: the root replica, or that of a namespace.
///
/// Its host creates it from an open data directory, starts it, passes it all input, runs its ``turn``, and
/// finally stops it. Only one event loop may use it.
package final class HostedReplica: EnvironmentAccess {
    package let environment: NodeEnvironment
    package let core: ReplicaCore
    /// For the code that wires further components to the replica's.
    package let components: ReplicaComponents
    package let turn: ReplicaTurn
    private let requests: RequestRouter
    private let inputs: InputRouter
    /// The workers take these when they start.
    private var log: WriteAheadLog<PosixDisk>?
    private let checkpoints: CheckpointStore<PosixDisk>
    private var workers: ReplicaWorkers?
    /// Holds the lock on the directory.
    private var lock: DataDirectory<PosixDisk>?

    package init(
        _ restored: consuming Restored<PosixDisk>, seed: UInt64, environment: NodeEnvironment,
        shared: SharedServices, resources: ReplicaResources, inFlight: InFlightRequests.Storage = .init()
    ) {
        let members: MemberList = environment.memberList
        let eligibility: VoteEligibility = VoteEligibility(
            localID: members.localID, peers: members.peers.map(\.id), voterState: restored.voterState,
            newDisk: restored.newDisk, at: environment.now)
        // Any remaining reference would keep the restored state in memory for as long as the replica runs.
        let core: ReplicaCore = ReplicaCore(
            environment: environment, replica: restored.takeReplica(), eligibility: eligibility, seed: seed)
        self.environment = environment
        self.core = core
        components = ReplicaComponents(core: core, shared: shared, resources: resources, requests: inFlight)
        turn = components.turn
        requests = components.clients.requestRouter
        inputs = components.inputRouter
        checkpoints = restored.checkpoints
        log = .some(restored.log)
        lock = .some(restored.directory)
    }

    // MARK: Starting and stopping

    /// Starts the workers, before the first turn. The host retains `locator` and `authority`.
    package func start(
        locator: any PeerLocator, authority: any AccessAuthority, awaitsRestoredData: Bool = false
    ) throws(StartError) {
        guard let log = log.take() else { preconditionFailure("a replica starts only once") }
        let base: BaseComponents = components.base
        components.cluster.membership.locator = locator
        base.admissionHost.authority = authority
        base.permissions.assessAuthState()
        try components.operations.serviceState.restore(from: base.records)
        workers = ReplicaWorkers(
            log: log, store: checkpoints, environment: environment, queues: base.queues,
            pools: base.shared.workers, diskDelay: base.shared.diskDelay,
            awaitsRestoredData: awaitsRestoredData)
    }

    /// Asks the workers to stop, after the last turn.
    package func requestStop() { workers?.requestStop() }

    /// Whether ``stop()`` would return at once, after ``requestStop()``.
    package func hasStopped() -> Bool { workers?.haveEnded() ?? true }

    /// Stops the workers, and waits for them.
    package func stop() { workers?.stop() }

    /// Lets another replica open the directory, after ``stop()``.
    package func unlock() { lock = nil }

    // MARK: Input

    /// Becomes readable when a worker has reported.
    package var mailbox: Mailbox<ReplicaInput> { components.base.queues.mailbox }

    package func drainMailbox() { inputs.drainMailbox() }
    package func route(_ request: Request, on handle: RequestHandle) { requests.route(request, on: handle) }
    package func receive(_ report: PeerReport) { inputs.route(.peer(report)) }
    package func requestClosed(_ handle: RequestHandle) { components.base.responder.notifyClosed(handle) }

    package func requestDrained(_ handle: RequestHandle) {
        components.handlers.watches.reportUnsent(on: handle)
    }

    package func peerClosed(_ connection: ConnectionID) {
        components.cluster.peerConnections.remove(connection)
    }

    // MARK: Serving other APIs

    package var admission: AdmissionControl { components.base.admission }
    package var auditor: AuditRecorder { components.base.auditor }
    package var submitter: CommandSubmitter { components.base.submitter }
    package var buffers: ResponseBuffers { components.base.buffers }
    package var staleness: StalenessPolicy { components.handlers.staleness }
    package var heartbeats: HeartbeatHandler { components.handlers.heartbeats }

    // MARK: State

    package var quorum: QuorumMonitor { components.base.quorum }
    package var health: MemberHealth { components.base.health }
    package var metrics: NodeMetrics { components.base.metrics }
    package var doctor: Doctor { components.base.doctor }
    package var backups: BackupCoordinator { components.operations.backups }
    package var status: NodeStatus { components.operations.statusReporter.status() }
    package var isOutOfSpace: Bool { components.operations.resources.shortage != nil }

    /// Returns the metrics in Prometheus' text format.
    package func exposition() -> [UInt8] {
        components.operations.exporter.exposition(of: status, openMetrics: false)
    }
}
