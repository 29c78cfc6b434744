import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Curl
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

/// What exists once in a process, and every replica borrows. Nothing here depends on a replica's state.
struct SharedServices {
    let clock: LoopClock
    let transport: any ClientTransport
    let accounting: any ConnectionAccounting
    let gate: ConnectionAdmission
    let datagrams: DatagramTransport
    let workers: NodeWorkers
    let ledger: ResourceLedger
    let memory: SharedMemoryGauge = SharedMemoryGauge()
    let limiter: RateLimiter = RateLimiter()
    let passwords: PasswordCache = PasswordCache()
    let inboxes: Inboxes
    /// The delivery records of the messages that this node sent.
    let outbox: Outbox = Outbox()
    let auditTrail: AuditTrail
    let auditFile: AuditFile?
    /// The injected faults; nil unless fault injection is enabled.
    let faultControl: FaultControl?
    /// Distinguishes this run of the node from earlier ones.
    let processID: UInt64 = UInt64(clamping: Clock.wallMicroseconds())
    /// The server's TLS certificates; nil without TLS.
    var serverSecrets: TLSCredentials?
    /// The certificates for connections to peers.
    var clientFiles: ClientFiles = ClientFiles()
    /// The token with which a locked-out administrator regains access from this machine.
    var recoveryToken: RecoveryToken?

    init(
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
        limiter.add(transport)
    }

    /// Starts a namespace's transport on the shared threads.
    func makePeerTransport(
        headers: [String], report: @escaping @Sendable (PeerReport) -> Void
    ) throws -> PeerTransport {
        try PeerTransport(headers: headers, files: clientFiles, on: workers.peers, report: report)
    }

    func makeRelayTransport(idleConnections: Int) throws -> RelayTransport {
        try RelayTransport(files: clientFiles, idleConnections: idleConnections)
    }

    /// Whether an injected fault blocks a request between two nodes, or its response.
    func isPartitioned(_ first: NodeID, from second: NodeID) -> Bool {
        guard let faultControl else { return false }
        return faultControl.table.isBlocked(first, second, at: clock.now)
            || faultControl.table.isBlocked(second, first, at: clock.now)
    }
}
