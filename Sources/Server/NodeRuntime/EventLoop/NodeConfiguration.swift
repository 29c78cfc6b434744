public import Links
public import Primitives
public import TLS

/// What an operator decides about a node.
public struct NodeConfiguration: Sendable {
    /// The node's name in the cluster.
    public var name: String
    /// Where it listens, `host:port`.
    public var listen: String
    /// The URL that clients are told, by this node and by the others; nil: what the member list says. Peers
    /// use that list alone.
    public var advertise: String?
    /// Where its data lies.
    public var dataDirectory: String
    /// All members at the cluster's first start, this node among them, each with the URL that the others
    /// reach it at.
    public var members: [(name: String, url: String)]
    /// Nodes of a running cluster, which a node with an empty data directory joins.
    public var joinURLs: [String] = []
    /// Reads the `Authorization` header with which it asks them, if it has a token.
    public var joinAuthorization: @Sendable () -> String? = { nil }
    /// The member whose place it takes when it joins.
    public var replaces: String?
    /// Whether this node's URL among them is a guess, since it listens at every address.
    public var guessesURL = false
    /// What the cluster is called.
    public var clusterName = "parley"
    /// The first key encrypts datagrams and authenticates this node to its peers; all are accepted.
    public var clusterKeys: [SharedKey] = []
    /// The file with the keys, which is read again when it changes.
    public var clusterKeyFile: String?
    /// The files for encrypted connections; nil: it speaks plain text only.
    public var tls: TLSFiles?
    /// Whether who speaks plain text, shows no certificate or does not prove to know the key is served as
    /// well: while a cluster changes over.
    public var allowsInsecure = false
    /// How often a leader tells its followers that it lives.
    public var heartbeat = Instant.Span.milliseconds(100)
    /// After how long without a leader a follower campaigns at the earliest; at the latest after twice that.
    public var electionTimeout = Instant.Span.milliseconds(500)
    /// Bytes of log after which a checkpoint is due, if the data is not larger.
    public var checkpointLogBytes = 64 << 20
    /// The memory that the process may have, in bytes; nil: what the container or the machine has.
    public var memoryLimit: Int?
    /// Connections that may be open.
    public var httpMaxConnections = 12_000
    /// `Host` values that are answered; empty: all.
    public var allowHosts: [String] = []
    /// Origins whose pages may use the node.
    public var corsOrigins: [String] = []
    /// Whether faults may be set on the links between nodes.
    public var enablesFaults = false
    /// The highest level of forms that this node lets the cluster agree on.
    public var highestLevel = FormatLevel.newest
    /// The backups that the node keeps by itself; nil: none.
    public var keptBackups: KeptBackups?
    /// The file in which it stands who changed what, and who was refused; nil: none.
    public var auditLog: AuditLog?
    /// The least severe messages that are logged.
    public var logLevel = "info"

    /// A node with the default settings.
    public init(name: String, listen: String, dataDirectory: String, members: [(name: String, url: String)]) {
        self.name = name
        self.listen = listen
        self.dataDirectory = dataDirectory
        self.members = members
    }
}

/// Why a node could not start or go on. One clear line each.
public enum StartError: Error, Sendable, Equatable {
    /// The operator asked for something impossible.
    case usage(String)
    /// What was asked for failed.
    case failure(String)

    /// The line.
    public var line: String {
        switch self {
        case .usage(let line), .failure(let line): line
        }
    }
}

/// What a running node tells the program around it.
public enum NodeNews: Sendable {
    /// It takes connections at this URL.
    case listening(url: String)
    /// Its role changed, in words.
    case transition(String)
    /// What it believes of a member has changed, in words.
    case member(String)
    /// Another leader is known, or none.
    case leader(name: String?, term: UInt64)
    /// The cluster uses this level of forms from now on: releases that can't read it are shut out.
    case level(FormatLevel)
    /// Something that an operator should know.
    case warning(String)
    /// Something that was done as an operator wished.
    case notice(String)
    /// Something was done for a request that its caller traces.
    case request(RequestNews)
    /// It was told to stop and hands over.
    case stopping
}
