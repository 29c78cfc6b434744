public import Messaging
public import Primitives
public import Security
package import Store
package import WAL

/// The operator's settings for a node.
public struct NodeConfiguration: Sendable {
    /// The node's name in the cluster.
    public var name: String
    /// The listen address, as `host:port`.
    public var listen: String
    /// The URL that all nodes give clients for this node; nil to use the one in the member list. Peers use
    /// only that list.
    public var advertise: String?
    /// The path of the data directory.
    public var dataDirectory: String
    /// The initial members of the cluster, including this node, each with its peer URL.
    public var members: [(name: String, url: String)]
    /// Nodes of a running cluster, which a node with an empty data directory joins.
    public var joinURLs: [String] = []
    /// Returns the `Authorization` header for the join request, if there is a token.
    public var joinAuthorization: @Sendable () -> String? = { nil }
    /// Whether the node may only be added, and then copies the data as a member that has lost its disk does.
    public var joinsWithToken: Bool = false
    /// Renews the certificate of a host without the secret, through these voters. It blocks.
    public var renewCertificate: (@Sendable ([String]) -> Void)?
    /// The member that this node replaces when it joins.
    public var replaces: String?
    /// Whether this node's URL in `members` is a guess, because it listens on all interfaces.
    public var guessesURL = false
    /// Whether `--cluster` names this node, as opposed to ``members`` having its default.
    package var isListed: Bool = true
    /// Whether an orchestrator rewrites `--cluster` for the next start whenever the voters change.
    package var isOrchestrated: Bool = false
    /// The node's failure domains, such as `eu-1a/m7`; empty if they are unknown.
    public private(set) var zone = ""
    /// The name of the cluster.
    public var clusterName = "parley"
    /// The shared cluster keys. The first encrypts datagrams and authenticates this node to its peers. Any of
    /// them is accepted from a peer.
    public var clusterKeys: [SharedKey] = []
    /// The file with the keys, which is read again when it changes.
    public var clusterKeyFile: String?
    /// If set, the node enables authentication before it serves clients.
    package var rootPassword: Redacted?
    /// The TLS files; nil to serve only plain HTTP.
    public var tls: TLSFiles?
    /// Whether to also serve callers that lack a protection: other machines while authentication is off,
    /// plain HTTP, and callers without a certificate or the cluster key.
    public var allowsInsecure = false
    /// The interval between a leader's heartbeats.
    public var heartbeat = Instant.TimeAmount.milliseconds(100)
    /// The minimum time without a leader before a follower campaigns. The maximum is twice that.
    public var electionTimeout = Instant.TimeAmount.milliseconds(500)
    /// The log size in bytes at which a checkpoint is due. If the stored data is larger than this, the
    /// threshold is higher.
    public var checkpointLogBytes = 64 << 20
    /// The memory limit in bytes; nil to use that of the container or machine.
    public var memoryLimit: Int?
    /// The maximum number of open client connections on each port.
    public var httpMaxConnections = 12_000
    /// The number of threads that serve clients: the main event loop, and the I/O threads.
    public var threads: Int = 1
    /// The ports that serve the Consul API.
    public var consulPorts: [APIPort] = []
    /// The datacenter that the Consul API reports.
    public var consulDatacenter = "dc1"
    /// The proxies that may name the clients of the Consul ports.
    public var consulProxies: TrustedProxies = TrustedProxies()
    /// The ports that serve the etcd API.
    public var etcdPorts: [APIPort] = []
    package var etcdOptions: EtcdOptions = EtcdOptions()
    /// The port that serves DNS, if there is one.
    public var dnsPort: DNSPort?
    /// The accepted `Host` names besides the node's own. If there are none, authentication allows any.
    public var allowHosts: [String] = []
    /// The origins that may send cross-origin requests.
    public var corsOrigins: [String] = []
    /// The files with the bearer tokens for the discovery of issuers, by URL.
    public var issuerTokenFiles: [String: String] = [:]
    package var issuerProxy: IssuerProxy?
    /// The networks to which health checks may connect.
    public var checkNetworks = CheckNetworks()
    /// A PEM file with the authorities that health checks trust besides the system's.
    public var checkAuthorities: String?
    /// Whether fault injection is enabled.
    public var enablesFaults = false
    /// The highest format level (the version of the disk and peer formats) that this node lets the cluster
    /// adopt.
    public var maxFormatLevel = FormatLevel.newest
    package var backups: NodeBackups = NodeBackups(nil)
    /// If set, a node without data follows the location of its backups until it is promoted.
    package var standby: StandbySettings?
    package let promotedStates: PromotedStates = PromotedStates()
    /// The audit log file, which records changes and rejections; nil to write none.
    public var auditLog: AuditLog?
    /// The minimum severity of logged messages.
    public var logLevel = "info"
    /// The namespace, in the copy of the settings that one of its replicas uses; nil for the root replica.
    package var namespace: String?
    package var logLimits = WAL.Limits()

    /// Creates a configuration with the default settings.
    public init(name: String, listen: String, dataDirectory: String, members: [(name: String, url: String)]) {
        self.name = name
        self.listen = listen
        self.dataDirectory = dataDirectory
        self.members = members
    }

    /// Throws if two of the node's listeners have the same address.
    public func validateListeners() throws(StartError) {
        var options: [String: String] = [listen: "--listen"]
        var others: [(String, String)] = etcdPorts.map { ($0.listen, "--listen-etcd") }
        others += consulPorts.map { ($0.listen, "--listen-consul") }
        if let dnsPort { others.append((dnsPort.listen, "--listen-dns")) }
        for (address, option) in others where !address.hasSuffix(":0") {
            guard let first = options.updateValue(option, forKey: address) else { continue }
            throw .usage("\(option): the address \(address) is already in use by \(first)")
        }
    }

    /// Sets the zone, or throws if it is invalid.
    public mutating func setZone(_ zone: String) throws(StartError) {
        guard NodeReport.isValidZone(zone) else { throw .usage("--zone \(NodeReport.zoneRule)") }
        self.zone = zone
    }
}

/// The reason why a node could not start or continue, as a one-line message.
public enum StartError: Error, Sendable, Equatable {
    /// The flags or arguments are invalid.
    case usage(String)
    /// The requested operation failed.
    case failure(String)

    /// The error message.
    public var message: String {
        switch self {
        case .usage(let message), .failure(let message): message
        }
    }
}

/// An event that a running node reports to the program that hosts it.
public enum NodeLogEvent: Sendable {
    /// The node accepts connections at this URL.
    case listening(url: String)
    /// A description of a change of the node's Raft role.
    case transition(String)
    /// A description of a change of a member's state.
    case member(String)
    /// The known leader has changed; `name` is nil if there is none.
    case leader(name: String?, term: UInt64)
    /// The cluster now uses this format level, which excludes releases that can't read it.
    case level(FormatLevel)
    /// A problem that an operator should know about.
    case warning(String)
    /// An informational message, such as the result of an operator's action.
    case notice(String)
    /// A step in handling a traced request.
    case request(TraceEvent)
    /// The node was asked to stop and is shutting down.
    case stopping
}

extension Instant.TimeAmount {
    /// The duration in seconds.
    package var seconds: Double { Double(nanoseconds) / 1e9 }
}
