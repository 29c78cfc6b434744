import ArgumentParser
import CLISupport
import ParleyClient
import Platform
import Primitives

struct ReportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "report",
        abstract: "Run a set of workloads against Parley and etcd, and write a report with charts.",
        discussion: """
            Measures the clusters in turns, Parley over HTTP and etcd over gRPC, and writes report.md, \
            report.json and SVG charts. It saturates the clusters, and deletes its keys afterwards.

              put               puts with 1, 64 and 256 connections
              get, stale        linearizable and stale reads
              cas               compare-and-swap
              mixed             90 % linearizable reads and 10 % puts
              range             reads of 100 keys
              latency           puts at half of the peak rate
              watch             events of one key, delivered to many clients
              tasks             tasks claimed and completed one by one
              kubernetes        the largest Kubernetes cluster with a p99 under 100 ms
              grow-connections  reads with more and more connections
              grow-watches      puts beside more and more idle watches
              grow-keys         puts and reads among more and more keys

              parley bench report --etcd http://e1:2379,http://e2:2379,http://e3:2379
              parley bench report grow-keys --max-keys 10000000 --rounds 1

            The kubernetes workload runs alone, and --endpoints must name Parley's etcd ports. It compacts \
            the history of all keys, so use clusters that hold nothing else.

            Parley's token comes from the environment, as for parley bench cluster.
            """)

    @Argument(
        help: ArgumentHelp(
            "The workloads to run. (default: all but kubernetes and grow-*)", valueName: "workload"))
    var workloads: [ReportWorkload] = []
    @Option(
        help: ArgumentHelp("The URLs of Parley's nodes. Environment: PARLEY_ENDPOINTS.", valueName: "url,…"))
    var endpoints: String?
    @Option(help: ArgumentHelp("Where to write the report.", valueName: "directory"))
    var output = "bench-report"

    @OptionGroup(title: "TLS") var encryption: TLSOptions
    @OptionGroup(title: "etcd") var peer: Etcd
    @OptionGroup(title: "Load") var load: Load

    struct Etcd: ParsableArguments {
        @Option(help: ArgumentHelp("The client URLs of an etcd cluster to compare with.", valueName: "url,…"))
        var etcd: String?
        @Option(help: ArgumentHelp("Its user. The password is read from standard input.", valueName: "name"))
        var etcdUser: String?
        @Option(help: ArgumentHelp("Its CA certificates, in PEM.", valueName: "file"))
        var etcdCa: String?
        @Option(help: ArgumentHelp("A client certificate for it, in PEM.", valueName: "file"))
        var etcdCert: String?
        @Option(help: ArgumentHelp("That certificate's private key, in PEM.", valueName: "file"))
        var etcdKey: String?

        func validate() throws {
            try check(
                etcd != nil || [etcdUser, etcdCa, etcdCert, etcdKey].allSatisfy { $0 == nil },
                "--etcd-user, --etcd-ca, --etcd-cert and --etcd-key need --etcd")
            try check((etcdCert == nil) == (etcdKey == nil), "--etcd-cert and --etcd-key go together")
            try check(
                etcdUser?.contains(":") != true,
                "--etcd-user takes only the name; pass the password on standard input")
        }

        func cluster(data: Dataset, timeout: Instant.TimeAmount) throws -> MeasuredCluster? {
            guard let etcd else { return nil }
            // etcd never gets Parley's token or client certificate.
            let files = ["PARLEY_CA": etcdCa, "PARLEY_CLIENT_CERT": etcdCert, "PARLEY_CLIENT_KEY": etcdKey]
            let environment = Environment { files[$0] ?? nil }
            let endpoints = try Endpoint.list(etcd).mapError { CommandFailure.usage("--etcd: \($0)") }.get()
            guard !endpoints.isEmpty else { throw CommandFailure.usage("--etcd needs a URL") }
            let cluster = MeasuredCluster(
                "etcd", api: EtcdStoreAPI(), targets: try endpoints.map { try BenchTarget($0, environment) },
                data: data, timeout: timeout)
            cluster.login = try etcdUser.map { ($0, try Terminal.readSecret("etcd password: ").text) }
            return cluster
        }
    }

    struct Load: ParsableArguments {
        @Option(help: ArgumentHelp("The length of a round.", valueName: "time"))
        var duration = DurationArgument(.seconds(2))
        @Option(help: ArgumentHelp("The number of rounds per measurement.", valueName: "number"))
        var rounds = 3
        @Option(help: ArgumentHelp("The number of keys.", valueName: "number"))
        var keys = 10_000
        @Option(help: ArgumentHelp("The size of each value.", valueName: "size"))
        var valueSize = ByteSize(256)
        @Option(help: ArgumentHelp("The number of clients in the watch workload.", valueName: "number"))
        var watchers = 1000
        @Option(help: ArgumentHelp("The number of tasks per round.", valueName: "number"))
        var tasks = 10_000
        @Option(help: ArgumentHelp("The last step of grow-connections.", valueName: "number"))
        var maxConnections = 10_000
        @Option(help: ArgumentHelp("The last step of grow-watches.", valueName: "number"))
        var maxWatches = 100_000
        @Option(help: ArgumentHelp("The last step of grow-keys.", valueName: "number"))
        var maxKeys = 1_000_000
        @Option(help: ArgumentHelp("The first step of kubernetes.", valueName: "number"))
        var minNodes: Int = 5_000
        @Option(help: ArgumentHelp("The last step of kubernetes.", valueName: "number"))
        var maxNodes: Int = 200_000
        @Option(help: ArgumentHelp("The key prefix, to which a random ID is added.", valueName: "text"))
        var prefix = "bench/"
        @Option(help: ArgumentHelp("The timeout of each request.", valueName: "time"))
        var timeout = DurationArgument(.seconds(10))

        func validate() throws {
            let limits: [(String, Int, ClosedRange<Int>)] = [
                ("rounds", rounds, 1...100), ("keys", keys, KeyScript.rangeSize...10_000_000),
                ("value-size", valueSize.bytes, 64...8192), ("watchers", watchers, 1...10_000),
                ("tasks", tasks, 1...100_000), ("max-connections", maxConnections, 1...10_000),
                ("max-watches", maxWatches, 1...1_000_000), ("max-keys", maxKeys, 1...10_000_000),
                ("min-nodes", minNodes, KubernetesLoad.minNodes...KubernetesObjects.maxNodes),
                ("max-nodes", maxNodes, KubernetesLoad.minNodes...KubernetesObjects.maxNodes),
            ]
            for (name, value, range) in limits {
                try check(
                    range.contains(value), "--\(name) must be from \(range.lowerBound) to \(range.upperBound)"
                )
            }
            try check(minNodes <= maxNodes, "--max-nodes must be at least --min-nodes (\(minNodes))")
            for (name, time) in [("duration", duration.span), ("timeout", timeout.span)] {
                try check(
                    time >= .milliseconds(100) && time <= .seconds(3600), "--\(name) must be from 100ms to 1h"
                )
            }
            try check(
                prefix.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/-_".contains($0)) },
                "--prefix may contain only ASCII letters, digits, /, - and _")
        }
    }

    func validate() throws {
        try check(!output.isEmpty, "--output must name a directory")
        try check(
            !workloads.contains(.kubernetes) || Set(workloads).count == 1,
            "the kubernetes workload uses the etcd ports, so it can't run together with others")
        try check(
            !workloads.contains(.growKeys) || load.maxKeys >= load.keys, "--max-keys must be at least --keys")
    }

    func run() throws {
        let scenarios = ReportWorkload.allCases
            .filter { workloads.isEmpty ? $0.isDefault : workloads.contains($0) }
            .flatMap { $0.scenarios(load) }
        let connections = scenarios.map { $0.connections + $0.idleWatches / Measurement.watchesPerConnection }
        let descriptors = connections.reduce(0, max) + 32
        guard ProcessLimits.raiseDescriptorLimit(descriptors) >= descriptors else {
            throw CommandFailure(.failure, "these workloads need \(descriptors) open files: raise ulimit -n")
        }
        let data = Dataset(prefix: load.prefix, valueSize: load.valueSize.bytes)
        let targets = try Environment.process.endpoints(endpoints, namespace: nil).map { try BenchTarget($0) }
        let api: any StoreAPI = workloads.contains(.kubernetes) ? EtcdStoreAPI() : NativeStoreAPI()
        var clusters = [
            MeasuredCluster("Parley", api: api, targets: targets, data: data, timeout: load.timeout.span)
        ]
        if workloads.contains(.kubernetes) { try clusters[0].requireEtcdPortsOfParley() }
        if let etcd = try peer.cluster(data: data, timeout: load.timeout.span) { clusters.append(etcd) }
        try ReportRunner(clusters: clusters, load: load, directory: output, interruption: Interruption()).run(
            scenarios)
    }
}
