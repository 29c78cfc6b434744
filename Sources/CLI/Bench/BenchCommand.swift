package import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives
import Telemetry

/// `parley bench`.
package let benchCommand: any ParsableCommand.Type = Bench.self

struct Bench: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "bench", abstract: "Benchmark a cluster or a datagram link.",
        discussion: "Without a subcommand, benchmarks a cluster: see parley bench cluster --help.",
        subcommands: [BenchCommand.self, ReportCommand.self, LinksBench.self, MessagesBench.self],
        defaultSubcommand: BenchCommand.self)
}

struct BenchCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Measure a cluster's throughput and latency.",
        discussion: """
            Loads keys under its own prefix (they are not deleted afterwards), then measures each \
            operation in turn over persistent connections, spread across the endpoints:

              put     puts of random keys
              get     linearizable reads
              stale   stale reads
              mixed   linearizable reads mixed with puts
              range   linearizable range reads

            Without --rate, each connection sends its next request as soon as it has a response, which \
            measures maximum throughput. With --rate, requests follow a fixed schedule and latency is \
            measured from the scheduled time, so a server stall counts against every request that it \
            delays.

              parley bench put get --connections 64 --duration 10s
              parley bench put --rate 5000 --pids $(pgrep -d, parley)
              parley bench --etcd --endpoints http://127.0.0.1:2379

            The token comes from the environment: PARLEY_AUTH_TOKEN or PARLEY_TOKEN_FILE. In a \
            namespace (--ns, or URLs such as http://n4:7071/ns/orders), each connection goes to a \
            replica, and uses the keys of that node's shards; --routing off measures the relay instead.
            """)

    @Argument(help: ArgumentHelp("The operations to measure. (default: all)", valueName: "operation"))
    var operations: [BenchOperation] = []

    @OptionGroup(title: "Target") var target: Target
    @OptionGroup(title: "TLS") var encryption: TLSOptions
    @OptionGroup(title: "Load") var load: Load

    @Flag(help: "Print one line of JSON for each measurement.") var json = false

    struct Target: ParsableArguments {
        @Option(
            help: ArgumentHelp(
                "The server URLs. Environment: PARLEY_ENDPOINTS. (default: http://127.0.0.1:7071)",
                valueName: "url,…"))
        var endpoints: String?
        @Option(
            name: .customLong("ns"),
            help: ArgumentHelp("The namespace. Environment: PARLEY_NS. (default: default)", valueName: "name")
        )
        var namespace: String?
        @Flag(help: "Use etcd's v3 JSON API (/v3/kv/put and /v3/kv/range).") var etcd = false
        @Option(
            help: ArgumentHelp(
                "The process IDs of local servers whose CPU time is measured.", valueName: "pid,…"))
        var pids: String?
        @Option(
            help: ArgumentHelp(
                "Which replicas of a namespace get requests directly: auto, advertised or off. "
                    + "Environment: PARLEY_ROUTING. (default: auto)", valueName: "mode"))
        var routing: String?
    }

    struct Load: ParsableArguments {
        @Option(help: ArgumentHelp("The number of connections.", valueName: "number")) var connections = 64
        @Option(
            help: ArgumentHelp(
                "Requests per second. (default: as fast as possible)", valueName: "number"))
        var rate: Double?
        @Option(help: ArgumentHelp("How long to measure each operation.", valueName: "time"))
        var duration = DurationArgument(.seconds(5))
        @Option(help: ArgumentHelp("The warm-up time before each measurement.", valueName: "time"))
        var warmUp = DurationArgument(.milliseconds(500))
        @Option(help: ArgumentHelp("The number of keys.", valueName: "number")) var keys = 10_000
        @Option(help: ArgumentHelp("The size of each value.", valueName: "size"))
        var valueSize = ByteSize(256)
        @Option(help: ArgumentHelp("The number of keys per range read.", valueName: "number")) var range = 100
        @Option(help: ArgumentHelp("The percentage of puts in the mixed workload.", valueName: "number"))
        var writePercent = 10
        @Option(help: ArgumentHelp("The key prefix.", valueName: "text")) var prefix = "bench/"
        @Option(help: ArgumentHelp("The timeout of each request.", valueName: "time"))
        var timeout = DurationArgument(.seconds(10))
        @Option(help: ArgumentHelp("The random seed.", valueName: "number")) var seed: UInt64 =
            1
        @Flag(help: "Skip loading the keys; they already exist.") var noLoad = false
    }

    func validate() throws {
        try check((1...10_000).contains(load.connections), "--connections must be from 1 to 10000")
        try check(
            load.rate.map { $0 >= 0.1 && $0 <= 10_000_000 } ?? true, "--rate must be from 0.1 to 10000000")
        try check(load.duration.span >= .milliseconds(10), "--duration must be at least 10ms")
        try check((1...10_000_000).contains(load.keys), "--keys must be from 1 to 10000000")
        try check((0...1_572_864).contains(load.valueSize.bytes), "--value-size must be from 0 to 1572864")
        try check((1...10_000).contains(load.range), "--range must be from 1 to 10000")
        try check((0...100).contains(load.writePercent), "--write-percent must be from 0 to 100")
        try check(load.timeout.span > .zero, "--timeout must be greater than zero")
        _ = try Self.parsePIDs(target.pids)
    }

    func run() throws {
        let workload = workload
        let configured: [BenchTarget] = try targets(.process)
        let routes: BenchRoutes? = try routes(for: workload, at: configured.map(\.endpoint), .process)
        var run: BenchRun = try connect(to: try routes?.endpoints.map { try BenchTarget($0) } ?? configured)
        if !load.noLoad { _ = try run.complete(LoadScript(workload)) }
        var results: [BenchResult] = []
        for operation in operations.isEmpty ? BenchOperation.allCases : operations {
            let result = run.measure(
                OperationScript(operation, workload, routes: routes), rate: load.rate,
                warmUp: load.warmUp.span, duration: load.duration.span)
            if json { Terminal.write(result.json + [10]) }
            results.append(result)
        }
        if !json { printResults(results) }
        let failed = results.first { $0.latency.count == 0 }
        if let failed {
            throw CommandFailure(
                .unavailable,
                "no \(failed.operation) request succeeded: \(failed.firstError ?? "no response")"
            )
        }
    }

    private func connect(to targets: [BenchTarget]) throws -> BenchRun {
        let poller = try withSystemErrors("cannot create a poller") { () throws(SystemError) in
            try Poller(batch: 1024)
        }
        var run = BenchRun(
            targets: targets, connections: load.connections, requestTimeout: load.timeout.span,
            pids: try Self.parsePIDs(target.pids), poller: poller)
        try run.connect()
        return run
    }

    /// Returns nil if all endpoints get all keys.
    private func routes(for workload: Workload, at endpoints: [Endpoint], _ environment: Environment)
        throws(CommandFailure) -> BenchRoutes?
    {
        guard let mode = RoutingMode(rawValue: target.routing ?? environment["PARLEY_ROUTING"] ?? "auto")
        else {
            throw .usage("--routing and PARLEY_ROUTING must be auto, advertised or off")
        }
        guard !target.etcd,
            let routes = BenchRoutes(
                endpoints, workload, mode: mode, hasCertificate: environment["PARLEY_CLIENT_CERT"] != nil)
        else { return nil }
        var transport: CurlTransport = CurlTransport()
        return routes.discover(using: &transport) ? routes : nil
    }

    private func printResults(_ results: [BenchResult]) {
        Terminal.write(Terminal.table([BenchResult.header] + results.map(\.row)), to: STDOUT_FILENO)
        for result in results {
            if let error = result.firstError {
                Terminal.line("\(result.operation): the first failure was: \(error)")
            }
            if result.unsent > 0 {
                Terminal.line(
                    "\(result.operation): \(result.unsent) scheduled requests could not be sent")
            }
            if result.clientLoad > 0.9 {
                Terminal.line(
                    """
                    \(result.operation): the load generator was CPU-bound, so the server may be \
                    faster than measured
                    """
                )
            }
        }
    }

    private var workload: Workload {
        Workload(
            dialect: target.etcd ? .etcd : .native, keys: load.keys, valueSize: load.valueSize.bytes,
            rangeSize: load.range, writePercent: load.writePercent, prefix: load.prefix, seed: load.seed)
    }

    func targets(_ environment: Environment) throws(CommandFailure) -> [BenchTarget] {
        var targets: [BenchTarget] = []
        for endpoint in try environment.endpoints(target.endpoints, namespace: target.namespace) {
            targets.append(try BenchTarget(endpoint, environment))
        }
        return targets
    }

    /// Parses the process IDs of `--pids`.
    static func parsePIDs(_ pids: String?) throws -> [Int32] {
        guard let pids else { return [] }
        return try pids.split(separator: ",").map { text in
            guard let pid = Int32(text), ProcessTimes.used(by: pid) != nil else {
                throw ValidationError("--pids: there is no process \(text)")
            }
            return pid
        }
    }
}

extension ParsableArguments {
    func check(_ condition: Bool, _ message: String) throws {
        guard condition else { throw ValidationError(message) }
    }
}
