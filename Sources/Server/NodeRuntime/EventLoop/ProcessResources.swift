import API
import Clocks
import Consensus
import Gossip
import Links
import NodeCore
import Platform
import Primitives
import Store
import TLS

/// The sockets, files and thread queues that `runNode` opens for the event loop.
struct ProcessResources {
    let gate: Gate
    let http: HTTPTransport
    let datagrams: Datagrams
    let peerChannel: any PeerChannel
    let resolver: AddressFinder
    /// The injected faults; nil unless fault injection is enabled.
    let faultControl: FaultControl?

    let mailbox: Mailbox<NodeInput>
    let diskQueue: Mailbox<LogCommand>
    let checkpointQueue: Mailbox<CheckpointCommand>
    let longReadQueue: Mailbox<LongRead?>
    let passwordQueue: Mailbox<PasswordJob?>
    let backupQueue: Mailbox<BackupCommand>

    let auditFile: AuditFile?
    /// The server's TLS certificates; nil without TLS.
    let serverSecrets: ServerSecrets?
    let secretFiles: SecretFiles?
    /// The token with which a locked-out administrator regains access from this machine.
    let machineToken: MachineToken?
    /// The format level that the data directory records.
    let persistedLevel: FormatLevel
    /// Identifies this data directory in the names of its backups.
    let backupWriter: UInt64
    /// Distinguishes this run of the node from earlier ones.
    let processID: UInt64
}

extension Datagrams {
    convenience init(socket: consuming UDPSocket, environment: NodeEnvironment, processID: UInt64) {
        let roster = environment.roster
        let seal = DatagramSeal(
            cluster: roster.cluster.rawValue, own: roster.own, peers: roster.peers.map(\.id),
            keys: environment.configuration.clusterKeys)
        self.init(socket: socket, seal: seal, roster: roster, process: processID, at: environment.now)
    }
}

extension NativeAPI {
    init(_ configuration: NodeConfiguration, _ roster: Roster) {
        var settings = NativeAPI.Settings(
            nodeName: configuration.name, advertisedURL: roster.ownMember.clientURL,
            clusterName: configuration.clusterName, version: parleyVersion)
        settings.corsOrigins = configuration.corsOrigins
        settings.allowedHosts = configuration.allowHosts
        settings.limits.pageBytes = configuration.memory.share(of: .max)
        settings.limits.passwordHashBytes = PasswordForm.maxMemory(within: configuration.memory.limit)
        settings.memberNames = roster.members.map(\.name)
        settings.algorithms =
            [.raft, .membership, .link, .clock, .event, .broadcast, .snapshot, .lease]
            + SeatKind.allCases.map { .seat($0) } + [.task, .job, .group]
        self.init(settings: settings)
    }
}
