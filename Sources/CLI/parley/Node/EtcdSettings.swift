import ArgumentParser
import CLISupport
import NodeSettings
import ParleyClient
import Primitives

/// The options of `parley serve` for the etcd API.
struct EtcdSettings: ParsableArguments {
    /// A write exists in several copies until it is committed.
    private static let memoryPerRequestByte: Int = 32

    @Option(
        help: ArgumentHelp(
            "Also serve etcd's v3 API at this address, such as :2379. With a namespace, the port serves that "
                + "namespace; may be repeated. (default: none)", valueName: "[namespace=]host:port"))
    var listenEtcd: [String] = []

    @Option(
        help: ArgumentHelp(
            "The URL that etcd's member list gives for each --listen-etcd, in the same order. (default: this "
                + "node's host with that port)", valueName: "url"))
    var advertiseEtcd: [String] = []

    @Option(
        help: ArgumentHelp(
            "The maximum number of operations in each list of a transaction, up to 10000. (default: 128)",
            valueName: "count"))
    var etcdMaxTxnOps: Int?

    @Option(
        help: ArgumentHelp("The maximum size of a write, up to 10MiB. (default: 1536KiB)", valueName: "size"))
    var etcdMaxRequestBytes: ByteSize?

    @Option(
        help: ArgumentHelp(
            "The time between the progress notifications of an idle watch. (default: 1m)",
            valueName: "duration"))
    var etcdProgressInterval: DurationArgument?

    @Option(
        help: ArgumentHelp(
            "The lifetime of a login's token, which is renewed while it is in use. (default: 12h)",
            valueName: "duration"))
    var etcdTokenTtl: DurationArgument?

    func options(_ environment: Environment, memory: MemoryBudget) throws(CommandFailure) -> EtcdOptions {
        var options: EtcdOptions = EtcdOptions()
        if let count = try environment.value(etcdMaxTxnOps, "PARLEY_ETCD_MAX_TXN_OPS") {
            try require(count, in: EtcdOptions.transactionOperationsRange, "--etcd-max-txn-ops")
            options.maxTransactionOperations = count
        }
        if let size = try environment.value(etcdMaxRequestBytes, "PARLEY_ETCD_MAX_REQUEST_BYTES") {
            try require(size.bytes, in: EtcdOptions.requestBytesRange, "--etcd-max-request-bytes")
            guard size.bytes <= memory.limit / Self.memoryPerRequestByte else {
                throw .usage(
                    "--etcd-max-request-bytes exceeds 1/\(Self.memoryPerRequestByte) of --memory-limit"
                )
            }
            options.maxRequestBytes = size.bytes
        }
        if let interval = try environment.value(etcdProgressInterval, "PARLEY_ETCD_PROGRESS_INTERVAL") {
            guard interval.span >= .milliseconds(100) else {
                throw .usage("--etcd-progress-interval must be at least 100ms")
            }
            options.progressInterval = interval.span
        }
        if let lifetime = try environment.value(etcdTokenTtl, "PARLEY_ETCD_TOKEN_TTL") {
            guard lifetime.span >= .seconds(5) else { throw .usage("--etcd-token-ttl must be at least 5s") }
            options.tokenTimeToLive = lifetime.span
        }
        return options
    }

    private func require(_ value: Int, in range: ClosedRange<Int>, _ option: String) throws(CommandFailure) {
        guard range.contains(value) else {
            throw .usage("\(option) \(value): it must be from \(range.lowerBound) to \(range.upperBound)")
        }
    }

    func ports(_ environment: Environment) throws(CommandFailure) -> [APIPort] {
        let urls = environment.list(advertiseEtcd, "PARLEY_ADVERTISE_ETCD")
        var ports = try withStartErrors { () throws(StartError) in
            try APIPort.parse(environment.list(listenEtcd, "PARLEY_LISTEN_ETCD"), option: "--listen-etcd")
        }
        guard urls.isEmpty || urls.count == ports.count else {
            throw .usage("--advertise-etcd needs one URL for each --listen-etcd")
        }
        for (index, url) in urls.enumerated() {
            guard let endpoint = Endpoint(url) else {
                throw .usage("--advertise-etcd \"\(url)\" is not of the form http://host:port")
            }
            ports[index].advertisedURL = endpoint.url
        }
        return ports
    }
}
