package import Admission
package import Curl
import FaultInjection
package import NodeSettings
package import NodeStorage
package import PeerTransport
package import Platform
package import Primitives
package import TLS

/// What exists once in a process, and every replica borrows. Nothing here depends on a replica's state.
package struct SharedServices {
    package let clock: LoopClock
    package let transport: any ClientTransport
    package let accounting: any ConnectionAccounting
    package let gate: ConnectionAdmission
    package let datagrams: DatagramTransport
    package let workers: NodeWorkers
    package let ledger: ResourceLedger
    package let memory: SharedMemoryGauge = SharedMemoryGauge()
    package let limiter: RateLimiter = RateLimiter()
    package let scheduler: NodeScheduler
    package let passwords: PasswordCache = PasswordCache()
    package let inboxes: Inboxes
    /// The delivery records of the messages that this node sent.
    package let outbox: Outbox = Outbox()
    package let auditTrail: AuditTrail
    package let auditFile: AuditFile?
    /// The injected faults; nil unless fault injection is enabled.
    package let faultControl: FaultControl?
    /// Distinguishes this run of the node from earlier ones.
    package let processID: UInt64 = UInt64(clamping: Clock.wallMicroseconds())
    /// The server's TLS certificates; nil without TLS.
    package var serverSecrets: TLSCredentials?
    /// The certificates for connections to peers.
    package var clientFiles: ClientFiles = ClientFiles()
    /// The token with which a locked-out administrator regains access from this machine.
    package var recoveryToken: RecoveryToken?

    package init(
        _ configuration: NodeConfiguration, memberList: MemberList, clock: LoopClock,
        transport: some ClientTransport & ConnectionAccounting, gate: ConnectionAdmission,
        socket: consuming UDPSocket, auditFile: AuditFile?
    ) throws(SystemError) {
        workers = try NodeWorkers(configuration)
        self.clock = clock
        self.transport = transport
        self.gate = gate
        self.auditFile = auditFile
        accounting = transport
        datagrams = DatagramTransport(
            socket: socket, memberList: memberList, keys: configuration.clusterKeys, processID: processID)
        ledger = ResourceLedger(directory: configuration.dataDirectory)
        inboxes = Inboxes(
            localName: configuration.name, capacity: configuration.memory.share(of: Inboxes.byteLimit))
        auditTrail = AuditTrail(process: processID, hasFile: auditFile != nil)
        faultControl = configuration.enablesFaults ? FaultControl() : nil
        scheduler = NodeScheduler(
            meter: CostMeter(now: Clock.now, cpuTime: Clock.threadTime),
            memoryLimit: configuration.memory.limit, reads: workers.reads, passwords: workers.passwords)
        scheduler.responses.addMeter { [ledger] in transport.bufferedOutput + ledger.responseBytes }
        limiter.add(transport)
    }

    /// Starts a namespace's transport on the shared threads.
    package func makePeerTransport(
        headers: [String], report: @escaping @Sendable (PeerReport) -> Void
    ) throws -> PeerTransport {
        try PeerTransport(headers: headers, files: clientFiles, on: workers.peers, report: report)
    }

    package func makeRelayTransport(idleConnections: Int) throws -> RelayTransport {
        try RelayTransport(files: clientFiles, idleConnections: idleConnections)
    }

    /// Whether an injected fault blocks a request between two nodes, or its response.
    package func isPartitioned(_ first: NodeID, from second: NodeID) -> Bool {
        guard let faultControl else { return false }
        return faultControl.table.isBlocked(first, second, at: clock.now)
            || faultControl.table.isBlocked(second, first, at: clock.now)
    }
}
