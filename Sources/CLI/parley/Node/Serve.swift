public import ArgumentParser
import Backups
import CLISupport
import Glibc
public import Logging
import Migration
import NodeRuntime
import NodeServices
import NodeSettings
import Platform
import Primitives
public import Telemetry

/// Runs one node until it receives a termination signal.
struct Serve: ParsableCommand, LogsWarnings {
    static let configuration = CommandConfiguration(
        commandName: "serve", abstract: "Run one node in the foreground.",
        discussion: """
            Every option can also be set as an environment variable: PARLEY_ and its name in capitals \
            (--data-dir is PARLEY_DATA_DIR). Options take precedence. The variable of a flag is true or \
            false. An empty variable counts as not set, but an empty or misspelt security setting is an \
            error.

            SIGTERM or Ctrl-C stops the node: it transfers leadership, finishes in-flight requests and \
            exits with 0. A node that can't start or continue prints the reason in one line and exits with \
            1; an invalid option exits with 2. SIGHUP reloads certificates and keys and reopens log files.

            A cluster of one node:
              parley serve --name n1 --data-dir ./n1

            The first of two nodes, each started with the same --cluster:
              parley serve --name n1 --listen 10.0.0.1:7071 --data-dir /data \\
                --secret-file secret --cluster n1=10.0.0.1:7071,n2=10.0.0.2:7071

            One more node for a running cluster:
              parley serve --name n3 --listen 10.0.0.3:7071 --data-dir /data \\
                --secret-file secret --join 10.0.0.1:7071

            A node's command line never has to change: the same one restarts it, and rejoins the cluster \
            after the loss of its data directory.
            """)

    @OptionGroup(title: "Identity") var identity: Identity
    @OptionGroup(title: "Joining") var joining: Joining
    @OptionGroup(title: "Consensus") var timing: Timing
    @OptionGroup(title: "Resources") var resources: Resources
    @OptionGroup(title: "Backups") var backups: BackupSettings
    @OptionGroup(title: "HTTP") var http: HTTPSettings
    @OptionGroup(title: "Consul API") var consul: ConsulSettings
    @OptionGroup(title: "etcd API") var etcd: EtcdSettings
    @OptionGroup(title: "DNS") var dns: DNSSettings
    @OptionGroup(title: "Encryption") var encryption: Encryption
    @OptionGroup(title: "Authentication") var authentication: AuthSettings
    @OptionGroup(title: "Logging") var logging: LogSettings

    struct Identity: ParsableArguments {
        @Option(help: ArgumentHelp("This node's name, one of those in --cluster.", valueName: "name"))
        var name: String?

        @Option(
            help: ArgumentHelp(
                "The listen address for clients and peers; :7071 means all interfaces. (default: "
                    + "127.0.0.1:7071)",
                valueName: "host:port"))
        var listen: String?

        @Option(
            help: ArgumentHelp(
                """
                The URL at which clients can reach this node, as all nodes report it. Peers use the URL in \
                --cluster. (default: the URL in --cluster)
                """,
                valueName: "url"))
        var advertise: String?

        @Option(
            help: ArgumentHelp(
                "The directory for this node's log and snapshots; created if it is missing.",
                valueName: "directory"))
        var dataDir: String?

        @Option(
            help: ArgumentHelp(
                "The initial members of the cluster. If they already run a cluster, a node with an "
                    + "empty data directory joins it. (default: this node alone)",
                valueName: "name=url,…"))
        var cluster: String?

        @Option(
            help: ArgumentHelp(
                "The cluster's name; nodes of other clusters are rejected. (default: parley)",
                valueName: "name"))
        var clusterName: String?

        @Option(
            help: ArgumentHelp(
                "A file with the cluster key: 32 hexadecimal digits (openssl rand -hex 16), the same "
                    + "on all nodes. The key authenticates the nodes to each other and encrypts their "
                    + "datagrams. (default: none)", valueName: "file"))
        var clusterKeyFile: String?

        @Option(
            help: ArgumentHelp(
                "The highest data format version (level) that the cluster may enable. Limit it to keep "
                    + "a downgrade to an earlier release possible; release 0.5.0 needs level 5. (default: "
                    + "\(FormatLevel.newest), the newest)",
                valueName: "level"))
        var maxLevel: UInt16?
    }

    struct Timing: ParsableArguments {
        @Option(
            help: ArgumentHelp("How often the leader sends heartbeats. (default: 100ms)", valueName: "time"))
        var heartbeatInterval: DurationArgument?

        @Option(
            help: ArgumentHelp(
                "How long followers wait for a leader before they start an election; randomized up to "
                    + "twice this. (default: 500ms)",
                valueName: "time"))
        var electionTimeout: DurationArgument?

        @Option(
            help: ArgumentHelp(
                """
                Write a snapshot when the log has grown by this size since the last snapshot. (default: \
                64MiB)
                """,
                valueName: "size"))
        var snapshotLogSize: ByteSize?
    }

    struct Resources: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The node's memory limit; near it, writes that need more memory are rejected. "
                    + "(default: the container's or the machine's memory)",
                valueName: "size"))
        var memoryLimit: ByteSize?
    }

    struct BackupSettings: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "A directory or an S3 bucket (s3://bucket/prefix or a URL) for scheduled backups, "
                    + "preferably on another machine; 'off' ends them. (default: the cluster's setting)",
                valueName: "place"))
        var backupTo: String?

        @Option(help: ArgumentHelp("The time between backups. (default: 1h)", valueName: "time"))
        var backupEvery: DurationArgument?

        @Option(
            help: ArgumentHelp(
                "The time between incremental backups. (default: --backup-every / 60, from 1s to 1m)",
                valueName: "time"))
        var backupIncrementalEvery: DurationArgument?

        @Option(
            help: ArgumentHelp(
                "The number of this node's backups to keep. (default: 24)", valueName: "number"))
        var backupKeep: Int?

        @Option(
            help: ArgumentHelp(
                "Encrypt scheduled backups for this age public key (age1…); may be repeated. (default: none)",
                valueName: "key"))
        var backupRecipient: [String] = []

        @Option(
            help: ArgumentHelp(
                "A file with more such public keys, one on each line. (default: none)", valueName: "file"))
        var backupRecipientsFile: String?

        @Flag(
            help: ArgumentHelp(
                "With an empty data directory, follow the backups in --backup-to, and serve only after "
                    + "parley promote."))
        var standby: Bool = false

        @Option(
            help: ArgumentHelp(
                "A file with the age keys that decrypt the backups for a standby. (default: none)",
                valueName: "file"))
        var standbyIdentity: String?

        @Option(
            help: ArgumentHelp(
                "The history that a standby follows, if several are current. (default: the current one)",
                valueName: "id"))
        var standbyHistory: String?
    }

    struct HTTPSettings: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The maximum number of open connections. (default: 12000)", valueName: "number"))
        var maxConnections: Int?

        @Option(
            help: ArgumentHelp(
                "The number of threads that serve clients. (default: one for each core, up to 4; 1 on two "
                    + "cores)", valueName: "number"))
        var threads: Int?

        @Option(
            help: ArgumentHelp(
                "Accept only this name in Host, besides addresses and the members' names; may be repeated. "
                    + "(default: any with authentication, otherwise none)",
                valueName: "host"))
        var allowHost: [String] = []

        @Option(
            help: ArgumentHelp(
                "A web origin whose pages may use the API; may be repeated. (default: none)",
                valueName: "origin"))
        var corsOrigin: [String] = []

        @Option(
            help: ArgumentHelp(
                "Networks that health checks may reach, such as 10.0.0.0/8; may be repeated. "
                    + "(default: none)", valueName: "cidr"))
        var checkNetworks: [String] = []

        @Option(
            help: ArgumentHelp(
                "Certificate authorities that health checks trust besides the system's. (default: none)",
                valueName: "file"))
        var checkCa: String?
    }

    struct Encryption: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "A file with the output of `parley secret`, the same on all nodes. It enables TLS and "
                    + "authentication, and the node issues its own certificates. (default: none)",
                valueName: "file"))
        var secretFile: String?

        @Option(
            help: ArgumentHelp(
                "This node's certificate and any intermediate certificates, in PEM; enables HTTPS. "
                    + "`parley certs` creates one. (default: none)", valueName: "file"))
        var tlsCert: String?

        @Option(help: ArgumentHelp("The certificate's private key, in PEM.", valueName: "file"))
        var tlsKey: String?

        @Option(
            help: ArgumentHelp(
                "The CA certificates and revocation lists for client certificates, in PEM. Clients "
                    + "without a valid certificate are rejected. (default: none)", valueName: "file"))
        var tlsClientCa: String?

        @Option(
            help: ArgumentHelp(
                "The CA certificates that sign the other nodes' certificates, in PEM. (default: "
                    + "--tls-client-ca, or the system's)", valueName: "file"))
        var tlsCa: String?

        @Option(
            help: ArgumentHelp(
                "A common name or alternative name that identifies a node's certificate, such as "
                    + "*.parley.example; may be repeated. (default: the organizational unit parley-node)",
                valueName: "name"))
        var tlsPeerName: [String] = []

        @Flag(
            help: ArgumentHelp(
                "Also serve callers that lack a protection: other machines while authentication is off, "
                    + "plain HTTP, and callers without a certificate or the cluster key. Use this only on a "
                    + "trusted network, or while you secure a running cluster."))
        var allowInsecure = false
    }

    struct LogSettings: ParsableArguments {
        @Option(help: ArgumentHelp("The minimum log level. (default: info)", valueName: "level"))
        var logLevel: Logger.Level?

        @Option(
            help: ArgumentHelp("The format of the log on standard error. (default: text)", valueName: "form"))
        var logFormat: LogFormat?

        @Option(
            help: ArgumentHelp(
                "A file that records changes and rejected requests, one line of JSON each; /dev/stdout or - "
                    + "for standard output. (default: none)", valueName: "file"))
        var auditLog: String?

        @Option(
            help: ArgumentHelp(
                "Rotate the audit log at this size, keeping four older files as file.1 to file.4. "
                    + "0 leaves the rotation to another program. (default: 64MiB)", valueName: "size"))
        var auditLogSize: ByteSize?

        @Flag(help: "Enable the fault injection API. Never use this in production.")
        var enableFaults = false

        @Flag(help: "Stop when standard input is closed, so that the node exits with its parent.")
        var exitWithStdin = false
    }

    func run(warnings: inout [String]) throws {
        let environment = Environment.process
        do throws(CommandFailure) {
            try SecurityVariables.check(Spawn.inheritedEnvironment())
        } catch {
            // One of them may call the same variable ignored.
            warnings = []
            throw error
        }
        warnings += self.warnings(environment)
        var configuration = try configuration(joining.withToken(environment))
        // A node that has bootstrapped with such options must still restart.
        if Self.dividesMembers(CommandLine.arguments), configuration.joinURLs.isEmpty,
            access(configuration.dataDirectory + "/identity", F_OK) != 0
        {
            throw CommandFailure.usage("give all members in one --cluster, separated by commas")
        }
        let level = Logger.Level(rawValue: configuration.logLevel) ?? .info
        let (format, exitsWithStdin) = try logging.processSettings(environment)
        let lines = try withSystemErrors("cannot start logging") { () throws(SystemError) in
            try startLogging(node: configuration.name, format: format, level: level)
        }
        if exitsWithStdin { try ParentWatchdog.watchStandardInput() }
        let log = Logger(label: "parley")
        if let warning = restrictDataDirectory(configuration.dataDirectory) { warnings.append(warning) }
        // Log these warnings whatever the log level is, because an ignored setting may leave the node
        // unprotected.
        var unfiltered = log
        unfiltered.logLevel = .warning
        for text in warnings { unfiltered.info(.warning(text)) }
        warnings = []
        do {
            let admit: JoinHandler = try joining.prepare(&configuration, joining.withToken(environment), log)
            configuration.tls?.exportToEnvironment()
            try runNode(configuration, admit: admit) { log.info($0) }
            _ = lines.flush(within: .seconds(1))
        } catch {
            // If the log can't be flushed, exit without an error message, because writing it would block
            // forever too.
            guard lines.flush(within: .seconds(1)) else { _exit(ExitStatus.failure.rawValue) }
            switch error {
            case StartError.usage(let line): throw CommandFailure.usage(line)
            case StartError.failure(let line): throw CommandFailure(.failure, line)
            case let error as ClusterUnavailable: throw CommandFailure(.unavailable, error.description)
            default: throw error
            }
        }
    }
}

extension Logger.Level: @retroactive ExpressibleByArgument {
    /// Parses a log level case-insensitively, and also accepts the level names that other programs use.
    public init?(argument: String) {
        let name = argument.lowercased()
        let aliases = ["warn": "warning", "err": "error", "crit": "critical", "fatal": "critical"]
        self.init(rawValue: aliases[name] ?? name)
    }
}

extension LogFormat: ExpressibleByArgument {
    /// Parses a log format case-insensitively.
    public init?(argument: String) { self.init(rawValue: argument.lowercased()) }
}

extension Logger {
    /// Logs a node event. `parley dev` parses these lines, so keep the metadata keys stable.
    fileprivate func info(_ event: NodeLogEvent) {
        switch event {
        case .listening(let url):
            info("listening", metadata: ["event": "listening", "url": "\(url)"])
        case .transition(let text):
            info("\(text)", metadata: ["event": "transition"])
        case .member(let text):
            info("\(text)", metadata: ["event": "member"])
        case .leader(let name?, let term):
            info("leader known", metadata: ["event": "leader", "leader": "\(name)", "term": "\(term)"])
        case .leader(nil, let term):
            info("no leader", metadata: ["event": "leader", "term": "\(term)"])
        case .level(let level):
            info("the cluster now uses data format level \(level)", metadata: ["event": "level"])
        case .notice(let text):
            info("\(text)", metadata: ["event": "notice"])
        case .warning(let text):
            warning("\(text)", metadata: ["event": "warning"])
        case .request(let requestEvent):
            log(
                level: requestEvent.isWarning ? .warning : .debug, "\(requestEvent)",
                metadata: metadata(of: requestEvent))
        case .stopping:
            info("stopping", metadata: ["event": "stopping"])
        }
    }

    /// Returns the caller's trace context, under OpenTelemetry's field names.
    private func metadata(of requestEvent: TraceEvent) -> Logger.Metadata {
        var metadata: Logger.Metadata = [
            "event": "request", "trace_id": "\(requestEvent.trace.traceID)",
            "span_id": "\(requestEvent.trace.spanID)",
            "parent_id": "\(hexadecimal(requestEvent.parent, digits: 16))",
        ]
        if let id = requestEvent.requestID { metadata["request_id"] = "\(id)" }
        return metadata
    }
}
