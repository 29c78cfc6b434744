import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// Finds a named resource, for `show`.
enum ResourceLookup {
    /// The resource has its own path below this one.
    case item(String)
    /// The resource appears only in the list at this path, with its name in `field`.
    case listed(String, field: String)

    func show(_ name: String, _ connection: ClientOptions) throws(CommandFailure) {
        guard let found = try find(name, connection) else {
            throw CommandFailure(.notFound, "'\(Terminal.printable(name.rawBytes))' does not exist")
        }
        printResponse(found)
    }

    private func find(_ name: String, _ connection: ClientOptions) throws(CommandFailure) -> [UInt8]? {
        var client: ClusterClient<CurlTransport> = try connection.client()
        return try withClientErrors { () throws(ClientError) in
            switch self {
            case .item(let path):
                let response: ParleyResponse = try client.perform(
                    ParleyRequest("GET", ParleyRequest.path(path, name)))
                guard [200, 404].contains(response.status) else { throw .refused(Problem(response)) }
                return response.status == 200 ? response.body : nil
            case .listed(let path, let field):
                var cursor: String?
                repeat {
                    let page: JSONValue = try client.sendChecked(
                        ParleyRequest("GET", path, query: queryItems(("cursor", cursor)))
                    ).json()
                    if let item = page.items("items")?.first(where: { $0.text(field) == name }) {
                        return item.serialized()
                    }
                    cursor = page.text("next")
                } while cursor != nil
                return nil
            }
        }
    }
}

/// Turns `set` into `create`.
struct CreationOptions: ParsableArguments {
    @Flag(help: "Exit with 4 if it already exists. The verb create implies this.")
    var ifAbsent: Bool = false

    /// Sends the PUT, and prints its response.
    func send(_ put: ParleyRequest, _ name: String, _ connection: ClientOptions) throws(CommandFailure) {
        guard ifAbsent else { return try sendAndPrint(put, connection) }
        var conditional: ParleyRequest = put
        conditional.headers.append(("If-None-Match", "*"))
        do throws(CommandFailure) { try sendAndPrint(conditional, connection) } catch {
            throw error.code == .preconditionFailed ? Self.exists(name) : error
        }
    }

    private static func exists(_ name: String) -> CommandFailure {
        CommandFailure(
            .preconditionFailed, "'\(Terminal.printable(name.rawBytes))' already exists: use set to change it"
        )
    }
}

/// `show` for a resource that has only a list route.
struct ShowListed<Resource: ListedResource>: ParsableCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: "show", abstract: "Show one item of the list.")
    }

    @Argument(help: "The name or id in the list's first column.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try Resource.lookup.show(name, connection) }
}

protocol ListedResource: SendableMetatype {
    static var lookup: ResourceLookup { get }
}
