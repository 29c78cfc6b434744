import ArgumentParser
import CLISupport
import JSON
import ParleyClient

struct ServiceSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "service", abstract: "Register the instances of services, and find the healthy ones.",
        discussion: """
              parley service register web --address 10.0.0.7 --port 80 -- ./server
              parley service show web --healthy
              parley service maintenance web 10.0.0.7:80 --reason upgrade
            """,
        subcommands: [
            ServiceRegister.self, ServiceDeregister.self, ServiceList.self, ServiceShow.self,
            ServiceWatch.self,
            ServiceHeartbeat.self, ServiceMaintenance.self,
        ])
}

/// The arguments that identify an instance.
struct InstanceArguments: ParsableArguments {
    @Argument(help: "The service's name.") var service: String
    @Argument(help: "The instance's id.") var id: String
    @Option(help: "The instance's node, if it was registered through Consul's API.") var node: String?

    func request(_ method: String, _ action: String = "", _ query: [(name: String, value: String?)] = [])
        -> ParleyRequest
    {
        var request = ParleyRequest.instance(method, service, id, action)
        request.query = queryItems(("node", node)) + query
        return request
    }
}

/// The arguments that select instances of a service.
struct InstanceFilter: ParsableArguments {
    @Argument(help: "The service's name.") var service: String
    @Option(help: "Only instances with this tag; may be repeated.") var tag: [String] = []
    @Flag(help: "Leave out critical instances, as DNS does.") var healthy = false

    var request: ParleyRequest { .instances(of: service, tags: tag, includesCritical: !healthy) }
}

struct ServiceDeregister: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "deregister", abstract: "Remove an instance.")

    @OptionGroup var instance: InstanceArguments
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { instance.request("DELETE") }
}

struct ServiceList: PagedListCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the services, and count their instances by status.")
    static let table: Table = Table(
        noun: "service",
        columns: ["name", "passing", "warning", "critical", "tags"].map { ($0.uppercased(), $0) })

    @OptionGroup var page: PageOptions
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("GET", "/services") }
}

struct ServiceShow: ListCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "List a service's instances.")
    static let table: Table = Table(
        noun: "instance",
        columns: ["id", "address", "port", "status", "tags", "node", "maintenance"].map {
            ($0.uppercased(), $0)
        } + [("OUTPUT", "checks.output")],
        state: "status", items: "instances", paging: .none, flags: ["maintenance"])

    @OptionGroup var filter: InstanceFilter
    @OptionGroup var output: TableOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { filter.request }
}

struct ServiceWatch: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch", abstract: "Print a service's instances, now and after each change.",
        discussion: watchDiscussion)

    @OptionGroup var filter: InstanceFilter
    @Option(help: ArgumentHelp("Exit after this many lines.", valueName: "number")) var max: Int?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws { try validateMaxStates(max) }

    func run() throws {
        var (poller, request, remaining) = (try LongPoller(connection), filter.request, max ?? .max)
        var last: JSONValue?
        while remaining > 0 {
            let response = try poller.poll(request)
            let json = try withClientErrors { () throws(ClientError) in try response.json() }
            guard let index = json.number("index") else {
                throw CommandFailure(.malformed("the field \"index\" is missing", response.endpoint))
            }
            request.query =
                filter.request.query + [("after", "\(index)"), ("wait", LongPoller.waitParameter)]
            guard json["instances"] != last else { continue }
            printResponse(response.body)
            (last, remaining) = (json["instances"], remaining - 1)
        }
    }
}

struct ServiceHeartbeat: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "heartbeat", abstract: "Report the status of an instance that has a TTL check.")

    enum Status: String, CaseIterable, ExpressibleByArgument { case pass, warn, fail }

    @OptionGroup var instance: InstanceArguments
    @Option(help: "The result of the check.") var status = Status.pass
    @Option(help: ArgumentHelp("The explanation of a new status.", valueName: "text")) var note: String?
    @Option(help: ArgumentHelp("The check, if there are several.", valueName: "id")) var check: String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest {
        let query = queryItems(("note", note), ("check", check))
        return instance.request("POST", "/" + status.rawValue, query)
    }
}

struct ServiceMaintenance: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "maintenance", abstract: "Make an instance critical, whatever its checks report.")

    @OptionGroup var instance: InstanceArguments
    @Option(help: ArgumentHelp("The reason for the maintenance.", valueName: "text")) var reason: String?
    @Flag(help: "End the maintenance.") var end = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if end, reason != nil { throw ValidationError("--reason cannot be combined with --end") }
    }

    func request() -> ParleyRequest {
        let query = queryItems(("reason", reason))
        return instance.request(end ? "DELETE" : "PUT", "/maintenance", query)
    }
}
