import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct ServiceRegister: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "register", abstract: "Register an instance, permanently or while a command runs.",
        discussion: """
            With a command, this sends heartbeats, registers the instance again if it was removed, and \
            deregisters it when the command exits. SIGTERM and SIGINT deregister it before they are \
            forwarded. The command gets PARLEY_SERVICE and PARLEY_INSTANCE, keeps running while the cluster \
            is unavailable, and is terminated if this program is killed. Its exit code is passed on.

            The instance passes as soon as it is registered. To wait until it is ready, add a probe, such \
            as --http.
            """)

    @Argument(help: "The service's name.") var service: String
    @Option(help: ArgumentHelp("The instance's IP address or host name.", valueName: "host"))
    var address: String
    @Option(help: "The instance's port.") var port: UInt16 = 0
    @Option(help: "The instance's id. (default: ADDRESS:PORT)") var id: String?
    @Option(help: "One tag, commas included; may be repeated.") var tag: [String] = []
    @Option(help: ArgumentHelp("Metadata; may be repeated.", valueName: "name=value")) var meta: [String] = []
    @Option(help: ArgumentHelp("The relative share of the traffic.", valueName: "number")) var weight = 1
    @Option(
        help: ArgumentHelp(
            "The time without a heartbeat after which it is critical. (default: 15s with a command)",
            valueName: "time"))
    var ttl: DurationArgument?
    @Option(help: ArgumentHelp("Have the leader check this URL.", valueName: "url")) var http: String?
    @Option(help: ArgumentHelp("Have the leader check this port.", valueName: "host:port")) var tcp: String?
    @Option(
        help: ArgumentHelp("Have the leader call this gRPC health service.", valueName: "host:port[/name]"))
    var grpc: String?
    @Option(help: ArgumentHelp("The time between these checks. (default: 10s)", valueName: "time"))
    var interval: DurationArgument?
    @Option(
        help: ArgumentHelp(
            "Remove the instance when it has been critical for this long; 0s for never. With a command, only "
                + "missed heartbeats count. (default: 1m with a command)", valueName: "time"))
    var deregisterAfter: DurationArgument?
    @Argument(parsing: .postTerminator, help: "The command to run, after --.") var command: [String] = []
    @OptionGroup(title: "Connection") var connection: ClientOptions

    private var timeToLive: Instant.TimeAmount? { ttl?.span ?? (command.isEmpty ? nil : .seconds(15)) }

    func validate() throws {
        guard (tag + meta).allSatisfy({ String(validating: $0.rawBytes, as: UTF8.self) != nil }) else {
            throw ValidationError("--tag and --meta must be UTF-8")
        }
        guard http == nil, tcp == nil, grpc == nil else { return }
        if interval != nil { throw ValidationError("--interval needs --http, --tcp or --grpc") }
        if deregisterAfter != nil, timeToLive == nil {
            throw ValidationError("--deregister-after needs --ttl, --http, --tcp, --grpc or a command")
        }
    }

    func run() throws {
        let instance = AsyncParley.ServiceInstance(
            service, id: id, address: address, port: Int(port), tags: tag, meta: try metadata(),
            weight: weight)
        let requests = RegistrationRequests(instance, checks: checks)
        guard !command.isEmpty, let timeToLive else {
            return printWithWarning(try connection.send(requests.register))
        }
        let client = try connection.client()
        let environment = ChildEnvironment(
            [("PARLEY_SERVICE", service), ("PARLEY_INSTANCE", instance.id)], endpoints: client.endpoints)
        var runner = RegisteredCommandRunner(client, instance, requests, ttl: timeToLive)
        let code = try runner.run(command, environment: environment)
        if code != 0 { throw ExitCode(code) }
    }

    private func metadata() throws -> [String: String] {
        try meta.reduce(into: [:]) { metadata, text in
            let halves = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard halves.count == 2 else { throw CommandFailure.usage("--meta \(text): write name=value") }
            metadata[String(halves[0])] = String(halves[1])
        }
    }

    private var checks: [JSONValue] {
        func field(_ name: String, _ time: Instant.TimeAmount?) -> [JSONValue.Member] {
            time.map { [.init(name, .integer($0.milliseconds))] } ?? []
        }
        let removal = field(
            "deregister_after_ms", deregisterAfter?.span ?? (command.isEmpty ? nil : .seconds(60)))
        var checks = timeToLive == nil ? [] : [field("ttl_ms", timeToLive) + removal]
        if !command.isEmpty { checks[0].append(.init("notes", .string(RegisteredCommandRunner.notes))) }
        // While the command runs, a removed instance would only be registered again.
        let options = field("interval_ms", interval?.span) + (command.isEmpty ? removal : [])
        if let http { checks.append([.init("http", .string(http))] + options) }
        if let tcp { checks.append([.init("tcp", .string(tcp))] + options) }
        if let grpc { checks.append([.init("grpc", .string(grpc))] + options) }
        return checks.map(JSONValue.object)
    }
}
