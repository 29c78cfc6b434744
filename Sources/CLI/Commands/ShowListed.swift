import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

/// Where ``ShowListed`` finds an item.
enum ResourceLookup {
    /// The resource has its own path below this one.
    case item(String)
    /// The resource appears only in the list at this path, with its name in `field`.
    case listed(String, field: String)
}

protocol ListedResource: SendableMetatype {
    static var lookup: ResourceLookup { get }
}

/// The `show` that resources share if they need no help text of their own.
struct ShowListed<Resource: ListedResource>: ClientCommand {
    static var configuration: CommandConfiguration {
        CommandConfiguration(commandName: "show", abstract: "Show one item of the list.")
    }

    @Argument(help: "The name or id in the list's first column.") var name: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func perform() throws -> [UInt8]? { try withClient(find) }

    func show(_ item: [UInt8]?) throws {
        guard let item else {
            throw CommandFailure(.notFound, "'\(Terminal.printable(name.rawBytes))' does not exist")
        }
        printResponse(item)
    }

    private func find(_ client: inout ClusterClient<CurlTransport>) throws(ClientError) -> [UInt8]? {
        switch Resource.lookup {
        case .item(let path):
            let response: ParleyResponse = try client.perform(ParleyRequest("GET", path, item: name))
            if response.status == 200 { return response.body }
            guard response.status == 404, Problem(response).code != "namespace_not_found" else {
                throw .refused(Problem(response))
            }
            return nil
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
