import ArgumentParser
import CLISupport
import Logging
import Platform

struct Dev: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dev", abstract: "Run a local development cluster and show its events.",
        discussion: """
            Starts the nodes n1, n2, … as separate processes on the loopback interface, waits until they \
            have elected a leader, prints example requests, and then shows elections and failures as they \
            happen. To see a failover, kill a node; its process id is printed next to it.

            Ctrl-C stops all nodes. Their data stays in the data directory and is reused at the next \
            start.
            """)

    @Option(help: ArgumentHelp("The number of nodes, from 1 to 9.", valueName: "number"))
    var nodes = 3

    @Option(help: ArgumentHelp("The first node's port; the others use the next ports.", valueName: "port"))
    var port = 7071

    @Option(help: ArgumentHelp("The directory for the nodes' data and logs.", valueName: "directory"))
    var dataDir = ".parley-dev"

    @Flag(help: "Listen on all network interfaces, as in a container. Any client then has full access.")
    var allInterfaces: Bool = false

    @Flag(help: "Also answer DNS queries for services.")
    var dns = false

    @Option(help: ArgumentHelp("With --dns, the first node's DNS port.", valueName: "port"))
    var dnsPort = 8600

    @Flag(help: "Also serve Consul's HTTP API.")
    var consul = false

    @Option(help: ArgumentHelp("With --consul, the first node's port for that API.", valueName: "port"))
    var consulPort = 8500

    @Flag(help: "Also serve etcd's v3 API.")
    var etcd = false

    @Option(help: ArgumentHelp("With --etcd, the first node's port for that API.", valueName: "port"))
    var etcdPort = 2379

    @Flag(help: "Restart a node one second after it dies.")
    var restart = false

    @Option(
        help: ArgumentHelp(
            "How long followers wait for a leader before they start an election. (default: 500ms)",
            valueName: "time")
    )
    var electionTimeout: DurationArgument?

    @Option(
        help: ArgumentHelp("How often the leader sends heartbeats. (default: 100ms)", valueName: "time"))
    var heartbeatInterval: DurationArgument?

    @Flag(help: "Enable fault injection: see parley fault.")
    var enableFaults = false

    @Option(
        help: ArgumentHelp(
            "Networks that health checks may reach, such as 127.0.0.0/8; may be repeated.", valueName: "cidr")
    )
    var checkNetworks: [String] = []

    @Option(
        help: ArgumentHelp("The minimum level of the nodes' logs. (default: info)", valueName: "level")
    )
    var logLevel: Logger.Level?

    func run() throws {
        let plan = try plan()
        let lock = try plan.lockDirectory()
        try plan.checkPorts()
        let signals = try withSystemErrors("cannot receive signals") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp])
        }
        let poller = try withSystemErrors("cannot wait for nodes") { () throws(SystemError) in
            try Poller(batch: 16)
        }
        var run = DevRun(plan: plan, restarts: restart, signals: signals, poller: poller)
        try run.run()
        _ = lock.number  // Keeps `lock` alive until here, so that the directory stays locked.
    }

    /// Returns the cluster that the options describe.
    func plan() throws(CommandFailure) -> DevPlan {
        var extra: [String] = []
        if let electionTimeout { extra += ["--election-timeout", electionTimeout.defaultValueDescription] }
        if let heartbeatInterval {
            extra += ["--heartbeat-interval", heartbeatInterval.defaultValueDescription]
        }
        if allInterfaces { extra.append("--allow-insecure") }
        if enableFaults { extra.append("--enable-faults") }
        extra += checkNetworks.flatMap { ["--check-networks", $0] }
        if let logLevel { extra += ["--log-level", logLevel.rawValue] }
        var plan = try DevPlan(nodes: nodes, port: port, directory: dataDir, extraArguments: extra)
        if allInterfaces { plan.listenHost = "0.0.0.0" }
        if etcd { try plan.assign(\.etcdPort, from: etcdPort, option: "--etcd-port") }
        if consul { try plan.assign(\.consulPort, from: consulPort, option: "--consul-port") }
        if dns { try plan.assign(\.dnsPort, from: dnsPort, option: "--dns-port") }
        return plan
    }
}
