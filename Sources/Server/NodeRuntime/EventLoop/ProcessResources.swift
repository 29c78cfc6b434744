import API
import Clocks
import Consensus
import Gossip
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Store
import TLS

/// The sockets, files and thread queues that `runNode` opens for the event loop. A namespace's replica gets a
/// copy in which the variables are its own.
struct ProcessResources {
    let gate: ConnectionAdmission
    let http: HTTPTransport
    let datagrams: DatagramTransport
    var peerChannel: any PeerChannel
    /// The part of the root replica's `peerChannel` that the event loop drives.
    let inlineTransport: InlinePeerTransport
    /// Starts a further transport with the node's certificates, given its headers and its report handler.
    let makeTransport: ([String], @escaping @Sendable (PeerReport) -> Void) throws -> PeerTransport
    /// Starts the transport for relayed requests, given the number of connections that it may keep.
    let makeRelayTransport: (Int) throws -> RelayTransport
    let resolver: DNSResolver
    /// The injected faults; nil unless fault injection is enabled.
    var faultControl: FaultControl?

    let workers: NodeWorkers
    var queues: ReplicaQueues
    let passwordQueue: Mailbox<PasswordJob?>

    let auditFile: AuditFile?
    /// The server's TLS certificates; nil without TLS.
    let serverSecrets: TLSCredentials?
    let secretFiles: SecretReloader?
    /// The token with which a locked-out administrator regains access from this machine.
    let machineToken: RecoveryToken?
    /// The format level that the data directory records.
    var persistedLevel: FormatLevel
    /// Identifies this data directory in the names of its backups.
    var backupWriter: UInt64
    /// Distinguishes this run of the node from earlier ones.
    let processID: UInt64
    var etcdSockets: [APISocket] = []
    var consulSockets: [APISocket] = []
}

extension DatagramTransport {
    convenience init(socket: consuming UDPSocket, environment: NodeEnvironment, processID: UInt64) {
        let memberList = environment.memberList
        let seal = DatagramCodec(
            cluster: memberList.cluster.rawValue, localID: memberList.localID,
            peers: memberList.peers.map(\.id),
            keys: environment.configuration.clusterKeys)
        self.init(socket: socket, seal: seal, memberList: memberList, process: processID, at: environment.now)
    }
}

extension HTTPAPI {
    init(_ configuration: NodeConfiguration, _ memberList: MemberList) {
        var settings = HTTPAPI.Settings(
            nodeName: configuration.name, advertisedURL: memberList.localMember.clientURL,
            clusterName: configuration.clusterName, version: parleyVersion)
        settings.pathPrefix = configuration.namespace.map { "/ns/\($0)" }
        settings.corsOrigins = configuration.corsOrigins
        settings.allowedHosts = configuration.allowHosts
        settings.limits.pageBytes = configuration.memory.share(of: .max)
        settings.limits.passwordHashBytes = PasswordHash.maxMemory(within: configuration.memory.limit)
        settings.memberNames = memberList.members.map(\.name)
        settings.timeZoneFile = TimeZoneDatabase.file(named:)
        settings.algorithms =
            [.raft, .membership, .link, .clock, .event, .broadcast, .snapshot, .lease]
            + LockKind.allCases.map { .lock($0) } + [.task, .job, .group]
        self.init(settings: settings)
    }
}
