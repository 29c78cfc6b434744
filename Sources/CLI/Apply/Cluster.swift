import CLISupport
import Glibc
package import ParleyClient
import Store

/// Reads and writes a cluster's settings. A store is a namespace, or one of its shards.
package final class Cluster {
    /// Small enough for a page of the largest roles to stay within `InputSize`.
    static let pageCount: Int = 32
    /// For items of a small and fixed size.
    static let largePageCount: Int = 1_000
    /// The creation of a namespace gets a minute.
    private static let creationPolls: Int = 600
    private static let pollMicroseconds: UInt32 = 100_000

    private var client: ClusterClient<CurlTransport>

    package init(_ connection: ClusterClient<CurlTransport>) {
        client = ClusterClient(
            endpoints: connection.endpoints.map { $0.with(namespace: nil) }, timeout: connection.timeout,
            transport: CurlTransport())
    }

    /// Returns nil if the response has one of the `tolerated` statuses.
    @discardableResult func send(
        _ request: ParleyRequest, to store: String = Namespace.defaultName, tolerating tolerated: [Int] = []
    ) throws -> ParleyResponse? {
        var request: ParleyRequest = request
        if store != Namespace.defaultName { request.path = ParleyRequest.path("/ns", store, request.path) }
        do throws(ClientError) {
            return try client.sendChecked(request)
        } catch {
            switch error {
            case .refused(let problem), .unavailable(_, let problem?):
                if tolerated.contains(problem.status) { return nil }
            default: break
            }
            let failure: CommandFailure = CommandFailure(error)
            throw CommandFailure(failure.code, "\(request.method) \(request.path): \(failure.message)")
        }
    }

    /// Returns the status of a list's first page. It is 404 if the nodes predate the route.
    func status(of path: String, in store: String = Namespace.defaultName) throws -> Int {
        let target: String = store == Namespace.defaultName ? path : ParleyRequest.path("/ns", store, path)
        do throws(ClientError) {
            return try client.perform(ParleyRequest("GET", target, query: [("limit", "1")])).status
        } catch {
            let failure: CommandFailure = CommandFailure(error)
            throw CommandFailure(failure.code, "GET \(target): \(failure.message)")
        }
    }

    func get(
        _ path: String, query: [(name: String, value: String?)] = [],
        from store: String = Namespace.defaultName, tolerating tolerated: [Int] = []
    ) throws -> (body: Tree, etag: String?)? {
        guard
            let response = try send(
                ParleyRequest("GET", path, query: query), to: store, tolerating: tolerated)
        else { return nil }
        var size: InputSize = InputSize()
        return (try JSONParser.parse(response.body, file: path, size: &size), response.header("etag"))
    }

    func list(
        _ path: String, query: [(name: String, value: String?)] = [],
        from store: String = Namespace.defaultName, tolerating tolerated: [Int] = [],
        pageCount: Int = Cluster.pageCount
    ) throws -> [Tree] {
        var items: [Tree] = []
        let first: [(name: String, value: String?)] = query + [("limit", "\(pageCount)")]
        var query: [(name: String, value: String?)] = first
        while let page = try get(path, query: query, from: store, tolerating: tolerated)?.body {
            items += page["items"]?.elements ?? []
            guard let next = page["next"], !next.isNull else { break }
            query = first + [("cursor", next.text)]
        }
        return items
    }

    func awaitCreation(of namespace: ResourceID) throws {
        for _ in 0..<Self.creationPolls {
            guard try get(namespace.path)?.body["state"]?.text == "creating" else { return }
            usleep(Self.pollMicroseconds)
        }
        throw CommandFailure(
            .unavailable, "the \(namespace) is still being created, which needs all its nodes")
    }

    /// Returns all resources of a kind, as its list shows them.
    func list(_ kind: Kind, from store: String = Namespace.defaultName, tolerating tolerated: [Int] = [])
        throws
        -> [Tree.Member]
    {
        try list(kind.path, from: store, tolerating: tolerated).map {
            Tree.Member(name: $0[kind.nameField]?.text ?? "", value: $0)
        }
    }
}

/// The HTTP statuses that the planners expect.
enum Status {
    static let badRequest: Int = 400
    static let unauthorized: Int = 401
    static let forbidden: Int = 403
    static let notFound: Int = 404
    static let preconditionFailed: Int = 412
    static let unprocessable: Int = 422
    static let insufficientStorage: Int = 507
}

/// How a namespace is divided into stores.
struct Layout {
    let name: String
    private(set) var sharding: Sharding = Sharding()
    /// Whether the namespace has yet to be created, so that nothing can be read from it.
    var isNew: Bool = false

    init(_ name: String, settings: Tree = .null) {
        self.name = name
        sharding.count = max(1, settings["shards"]?.integer ?? 1)
        sharding.depth = settings["depth"]?.integer ?? 0
    }

    var stores: [String] { (0..<sharding.count).map { sharding.name(ofShard: $0, in: name) } }

    func store(of key: [UInt8]) -> String { sharding.name(ofShard: sharding.shard(of: key), in: name) }
}
