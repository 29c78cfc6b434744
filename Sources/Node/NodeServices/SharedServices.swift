package import Admission
import Backups
package import Curl
import Messaging
package import NodeSettings
package import Platform
import Primitives
import Reservations
package import Security

/// What the replicas of one event loop use in common. Nothing here depends on a replica's state.
package struct SharedServices {
    // Each event loop has its own.
    package private(set) var clock: LoopClock
    package private(set) var transport: any ClientTransport
    package private(set) var accounting: any ConnectionAccounting
    package private(set) var scheduler: NodeScheduler
    package private(set) var audit: any AuditSink
    package private(set) var node: any ProcessView
    package private(set) var probes: ProbeService

    // All event loops share these.
    package let gate: ConnectionGate
    package let workers: NodeWorkers
    package let ledger: ResourceLedger
    package let memory: SharedMemoryGauge = SharedMemoryGauge()
    package let limiter: RateLimiter = RateLimiter()
    package let access: SharedAccess = SharedAccess()
    package let passwords: VerifiedPasswords
    package let auditFile: AuditFile?
    package let diskDelay: InjectedDiskDelay?
    /// Distinguishes this run of the node from earlier ones.
    package let processID: UInt64
    /// The server's TLS certificates; nil without TLS.
    package var serverSecrets: TLSCredentials?
    /// The certificates for connections to peers.
    package var clientFiles: ClientFiles = ClientFiles()
    /// The token with which a locked-out administrator regains access from this machine.
    package var recoveryToken: RecoveryToken?

    /// Creates the services of the main event loop.
    package init(
        _ configuration: NodeConfiguration, main: MainLoopServices, clock: LoopClock,
        transport: some ClientTransport & ConnectionAccounting, gate: ConnectionGate,
        auditFile: AuditFile?
    ) throws(SystemError) {
        processID = main.processID
        workers = try NodeWorkers(configuration)
        self.clock = clock
        self.transport = transport
        self.gate = gate
        self.auditFile = auditFile
        accounting = transport
        audit = main.auditTrail
        node = main
        probes = ProbeService(configuration)
        passwords = main.passwords.verified
        diskDelay = main.faultControl?.diskDelay
        ledger = ResourceLedger(directory: configuration.dataDirectory)
        scheduler = NodeScheduler(
            meter: Self.makeMeter(), memoryLimit: configuration.memory.limit, reads: workers.reads,
            passwords: workers.passwords, buffers: transport.buffers)
    }

    /// Returns the services of another event loop.
    package func forOtherLoop(
        _ configuration: NodeConfiguration, transport: LoopTransport, reads: ThreadExecutor
    ) -> SharedServices {
        var shared: SharedServices = self
        shared.clock = transport.clock
        shared.transport = transport
        shared.accounting = transport
        shared.audit = transport
        shared.node = transport.node
        shared.probes = ProbeService(configuration)
        shared.scheduler = NodeScheduler(
            meter: Self.makeMeter(), memoryLimit: configuration.memory.limit,
            reads: reads, passwords: reads, first: scheduler)
        return shared
    }

    private static func makeMeter() -> CostMeter { CostMeter(now: Clock.now, cpuTime: Clock.threadTime) }
}
