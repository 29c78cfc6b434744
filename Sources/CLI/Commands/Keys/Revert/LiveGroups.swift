import CLISupport
import JSON
import ParleyClient

/// The running cluster's ID and groups, from which the cluster ID in each store's backups is derived.
package struct LiveGroups {
    package let cluster: UInt64
    /// The names of the namespaces and shards, by group.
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
                // The ID of a group with several shards is not that of their backups.
                for case (let group?, let shards) in Dictionary(grouping: stores, by: { $0.number("group") })
                where shards.count == 1 {
                    names[group] = shards[0].text("name")
                }
            }
        }
    }
}
