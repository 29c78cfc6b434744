public import ArgumentParser
import CLISupport
import Glibc
public import Logging
import NodeRuntime
import Platform
import Primitives
public import Telemetry

/// Runs one node until it is told to stop.
struct Serve: ParsableCommand, LogsWarnings {
    static let configuration = CommandConfiguration(
        abstract: "Run one node in the foreground.",
        discussion: """
            Every option can also be given as an environment variable, PARLEY_ and its \
            name in capitals (--data-dir is PARLEY_DATA_DIR); options win. The variable of a \
            flag is true or false. An empty variable counts as not set.

            SIGTERM or Ctrl-C stops the node: it hands over leadership, finishes what is \
            under way and exits with 0. A node that can not start, or can not go on, says \
            why in one line and exits with 1; a wrong option exits with 2. SIGHUP reloads \
            certificates and keys and reopens log files.

            A cluster of one node:
              parley serve --name n1 --data-dir ./n1

            The first of two nodes, each started with the same --cluster:
              parley serve --name n1 --listen 10.0.0.1:7071 --data-dir /data \\
                --cluster n1=http://10.0.0.1:7071,n2=http://10.0.0.2:7071

            One more node for a running cluster:
              parley serve --name n3 --listen 10.0.0.3:7071 --data-dir /data \\
                --join http://10.0.0.1:7071

            A node keeps its command for life: it also restarts with it, and rejoins \
            after it has lost its data directory.
            """)

    @OptionGroup(title: "Identity") var identity: Identity
    @OptionGroup(title: "Joining") var joining: Joining
    @OptionGroup(title: "Consensus") var timing: Timing
    @OptionGroup(title: "Resources") var resources: Resources
    @OptionGroup(title: "Backups") var backups: BackupSettings
    @OptionGroup(title: "HTTP") var http: HTTPSettings
    @OptionGroup(title: "Encryption") var encryption: Encryption
    @OptionGroup(title: "Logging") var logging: LogSettings

    struct Identity: ParsableArguments {
        @Option(help: ArgumentHelp("This node's name, one of those in --cluster.", valueName: "name"))
        var name: String?

        @Option(
            help: ArgumentHelp(
                "Where to listen, for clients and nodes alike; :7071 is every address. "
                    + "(default: 127.0.0.1:7071)",
                valueName: "host:port"))
        var listen: String?

        @Option(
            help: ArgumentHelp(
                "The URL that clients are told, by every node; nodes use that of --cluster. (default: that)",
                valueName: "url"))
        var advertise: String?

        @Option(
            help: ArgumentHelp(
                "The folder for this node's log and snapshots, made if it is missing.", valueName: "folder"))
        var dataDir: String?

        @Option(
            help: ArgumentHelp(
                "The members at the cluster's first start. If they run a cluster already, a node with an "
                    + "empty data directory joins it. (default: this node alone)",
                valueName: "name=url,…"))
        var cluster: String?

        @Option(
            help: ArgumentHelp(
                "The cluster's name: nodes of another one are refused. (default: parley)", valueName: "name"))
        var clusterName: String?

        @Option(
            help: ArgumentHelp(
                "A file with 32 hexadecimal digits (openssl rand -hex 16), the same on all nodes. It "
                    + "authenticates them and encrypts their datagrams. (default: none)", valueName: "file"))
        var clusterKeyFile: String?

        @Option(
            help: ArgumentHelp(
                "Keep the cluster from agreeing on a higher level of formats than this, so that it can go "
                    + "back to an earlier release: 1 for 0.1.0. (default: \(FormatLevel.newest), the newest)",
                valueName: "level"))
        var maxLevel: UInt16?
    }

    struct Timing: ParsableArguments {
        @Option(
            help: ArgumentHelp("How often a leader shows that it lives. (default: 100ms)", valueName: "time"))
        var heartbeatInterval: TimeSpan?

        @Option(
            help: ArgumentHelp(
                "How long followers wait for a leader, to twice that, before they elect one. "
                    + "(default: 500ms)",
                valueName: "time"))
        var electionTimeout: TimeSpan?

        @Option(
            help: ArgumentHelp(
                "Write a snapshot when the log since the last one has grown by this. (default: 64MiB)",
                valueName: "size"))
        var snapshotLogSize: ByteSize?
    }

    struct Resources: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The memory that the node may have: near it, writes that need room are refused. "
                    + "(default: what the container or the machine has)",
                valueName: "size"))
        var memoryLimit: ByteSize?
    }

    struct BackupSettings: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "A directory, or an S3 bucket (s3://bucket/prefix or a URL), into which the node "
                    + "writes backups by itself: best not on this machine. (default: none)",
                valueName: "place"))
        var backupTo: String?

        @Option(help: ArgumentHelp("How often. (default: 1h)", valueName: "time"))
        var backupEvery: TimeSpan?

        @Option(help: ArgumentHelp("How many of this node's stay there. (default: 24)", valueName: "number"))
        var backupKeep: Int?
    }

    struct HTTPSettings: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "How many connections may be open at once. (default: 12000)", valueName: "number"))
        var maxConnections: Int?

        @Option(
            help: ArgumentHelp(
                "Answer only requests whose Host is this one; may be repeated. (default: any)",
                valueName: "host"))
        var allowHost: [String] = []

        @Option(
            help: ArgumentHelp(
                "A web origin whose pages may use the API; may be repeated. (default: none)",
                valueName: "origin"))
        var corsOrigin: [String] = []
    }

    struct Encryption: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "This node's certificate, and those between it and the authority's, in PEM: it speaks HTTPS "
                    + "then. `parley certs` makes one. (default: none)", valueName: "file"))
        var tlsCert: String?

        @Option(help: ArgumentHelp("The certificate's private key, in PEM.", valueName: "file"))
        var tlsKey: String?

        @Option(
            help: ArgumentHelp(
                "The authorities that sign clients' certificates, and what they have revoked, in PEM: who "
                    + "shows no such certificate is refused. (default: none)", valueName: "file"))
        var tlsClientCa: String?

        @Option(
            help: ArgumentHelp(
                "The authorities that sign the other nodes' certificates, in PEM. "
                    + "(default: --tls-client-ca, or the system's)", valueName: "file"))
        var tlsCa: String?

        @Option(
            help: ArgumentHelp(
                "A common or alternative name that makes a certificate a node's, such as *.parley.example; "
                    + "may be repeated. (default: the organizational unit parley-node)", valueName: "name"))
        var tlsPeerName: [String] = []

        @Flag(
            help: ArgumentHelp(
                "Also serve who speaks plain HTTP, shows no certificate or does not know the cluster's key: "
                    + "only while a cluster changes over, node by node."))
        var allowInsecure = false
    }

    struct LogSettings: ParsableArguments {
        @Option(help: ArgumentHelp("The least level of lines to write. (default: info)", valueName: "level"))
        var logLevel: Logger.Level?

        @Option(
            help: ArgumentHelp("How lines are written to standard error. (default: text)", valueName: "form"))
        var logFormat: LogFormat?

        @Option(
            help: ArgumentHelp(
                "A file in which it stands who changed what, and who was refused, a line of JSON each. "
                    + "(default: none)", valueName: "file"))
        var auditLog: String?

        @Option(
            help: ArgumentHelp(
                "Begin a new one when it has come to this size; four older ones stay, as file.1 to file.4. "
                    + "(default: 64MiB)", valueName: "size"))
        var auditLogSize: ByteSize?

        @Flag(help: "Take faults on links and pauses by API: never on a cluster that anybody needs.")
        var enableFaults = false

        @Flag(help: "Stop when standard input ends: for a parent process whose death must stop the node.")
        var exitWithStdin = false
    }

    func run(warnings: inout [String]) throws {
        let environment = Environment.process
        warnings += self.warnings(environment)
        let configuration = try configuration(environment)
        let level = Logger.Level(rawValue: configuration.logLevel) ?? .info
        let (format, exitsWithStdin) = try logging.processSettings(environment)
        let lines = try system("cannot write a log") { () throws(SystemError) in
            try startLogging(node: configuration.name, format: format, level: level)
        }
        if exitsWithStdin { try Lifeline.watchStandardInput() }
        let log = Logger(label: "parley")
        if let warning = closeDataDirectory(configuration.dataDirectory) { warnings.append(warning) }
        // At every log level: an ignored setting may leave the node unprotected.
        var unfiltered = log
        unfiltered.logLevel = .warning
        for text in warnings { unfiltered.info(.warning(text)) }
        warnings = []
        configuration.tls?.showToOtherNodes()
        do {
            let exit = try runNode(configuration) { [joining] urls, replaced in
                try joining.join(through: urls, replacing: replaced, configuration, environment, log)
            } onEvent: {
                log.info($0)
            }
            _ = lines.flush(within: .seconds(1))
            // Exit handlers would pull libraries away from under the thread that still runs.
            if exit == .interrupted { _exit(0) }
        } catch {
            // If nobody reads the log, nobody would read the reason either, and to tell it would never end.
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
    /// Accepts any case, and the names that other programs use.
    public init?(argument: String) {
        let name = argument.lowercased()
        let aliases = ["warn": "warning", "err": "error", "crit": "critical", "fatal": "critical"]
        self.init(rawValue: aliases[name] ?? name)
    }
}

extension LogFormat: ExpressibleByArgument {
    /// Accepts any case.
    public init?(argument: String) { self.init(rawValue: argument.lowercased()) }
}

extension Logger {
    /// Logs what happened to a node. `parley dev` reads these lines, so the metadata are part of an
    /// interface.
    fileprivate func info(_ event: NodeNews) {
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
            info("formats of level \(level) are used from now on", metadata: ["event": "level"])
        case .notice(let text):
            info("\(text)", metadata: ["event": "notice"])
        case .warning(let text):
            warning("\(text)", metadata: ["event": "warning"])
        case .request(let news):
            log(level: news.isTrouble ? .warning : .debug, "\(news)", metadata: metadata(of: news))
        case .stopping:
            info("stopping", metadata: ["event": "stopping"])
        }
    }

    /// What ties the line to the trace of the caller, under the names that OpenTelemetry gives them.
    private func metadata(of news: RequestNews) -> Logger.Metadata {
        var metadata: Logger.Metadata = [
            "event": "request", "trace_id": "\(news.trace.traceID)", "span_id": "\(news.trace.spanID)",
            "parent_id": "\(hexadecimal(news.parent, digits: 16))",
        ]
        if let id = news.requestID { metadata["request_id"] = "\(id)" }
        return metadata
    }
}
