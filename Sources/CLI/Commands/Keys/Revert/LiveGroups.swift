import CLISupport
import JSON
import ParleyClient

/// The running cluster's ID and groups, from which the cluster ID in each store's backups is derived.
package struct LiveGroups {
    package let cluster: UInt64
    /// The names of the namespaces and shards, by the ID that their backups have.
    package private(set) var names: [UInt64: String] = [:]

    init(from connection: ClusterClient<CurlTransport>) throws(CommandFailure) {
        var client: ClusterClient<CurlTransport> = connection.with(namespace: nil)
        func read(_ path: String) throws(CommandFailure) -> JSONValue {
            try withClientErrors { () throws(ClientError) in
                try client.sendChecked(ParleyRequest("GET", path)).json()
            }
        }
        guard let id = try read("/cluster").text("id").flatMap({ UInt64($0, radix: 16) }) else {
            throw CommandFailure(.failure, "the response lacks the cluster's ID")
        }
        cluster = id
        var pages: KeyPages = KeyPages("/ns", query: [])
        while let page = try pages.next(from: &client) {
            for item in page.items {
                // The list omits the groups of a namespace with shards.
                let path: String = ParleyRequest.path("/ns", item.text("name") ?? "")
                let stores: [JSONValue] = item["group"] == nil ? try read(path).items("groups") ?? [] : [item]
                for store in stores {
                    if let id = store.number("id") ?? store.number("group") { names[id] = store.text("name") }
                }
            }
        }
    }
}
