import Primitives
import Store

/// The instances that a query selects, among the registered ones and the cluster's own members.
struct InstanceFilter {
    /// The service as which the cluster's members are listed.
    static let ownService = "consul"

    private let tags: [String]
    /// Each is `name:value`.
    let nodeMeta: [String]
    private let isPassingOnly: Bool
    /// Whether the query asks for Connect proxies or for a peer's instances, of which there are none.
    private let selectsNothing: Bool
    /// The host that is listed first. Parley knows no other distances.
    private let nearest: String?
    /// The `filter` parameter, which a ``Listing`` applies.
    private let expression: [UInt8]
    var members: [ConsulMember] = []

    init(_ call: ConsulCall) throws(ConsulError) {
        let isOfService = call.route == .serviceHealth || call.route == .catalogService
        tags = isOfService ? call.texts("tag").filter { !$0.isEmpty } : []
        nodeMeta = call.texts("node-meta").map { $0.contains(":") ? $0 : $0 + ":" }
        isPassingOnly = try call.flag("passing") == true && call.route == .serviceHealth
        selectsNothing =
            call.route == .connectHealth || call.route == .connectCatalog
            || call.texts("peer").contains { !$0.isEmpty }
        nearest = call.texts("near").first.map {
            $0 == "_agent" || $0 == "_ip" ? CallerHost(of: call).name : $0
        }
        expression = call.filter ?? []
    }

    func nearestFirst<Item>(_ items: [Item], node: (Item) -> String) -> [Item] {
        guard let nearest else { return items }
        return items.filter { node($0) == nearest } + items.filter { node($0) != nearest }
    }

    static func hostCheckBytes(of instance: ServiceInstance, in state: Keyspace) -> Int {
        guard let entry = state.hostEntry(of: instance) else { return 0 }
        return entry.checks.flatMap { [$0.name, $0.notes, $0.output] }.reduce(entry.listingOverhead) {
            $0 + $1.utf8.count
        }
    }

    func cacheKey(path: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.sized(path)
        writer.bool(isPassingOnly)
        writer.bool(selectsNothing)
        writer.string(nearest ?? "")
        writer.sized(expression)
        writer.varint(UInt64(tags.count))
        for text in tags + nodeMeta { writer.string(text) }
        return writer.take()
    }

    /// Returns the matching instances that the reader may see. Without a service, node entries are included.
    /// Returns nil if an unfiltered listing would exceed `maxBytes`.
    func instances(of service: String? = nil, in state: Keyspace, maxBytes: Int) -> [ServiceInstance]? {
        guard !selectsNothing else { return [] }
        guard let registered = state.allInstances(of: service, maxBytes: maxBytes) else { return nil }
        // Each instance of a service repeats the checks of its host.
        let hostBytes: Int =
            service == nil ? 0 : registered.reduce(0) { $0 + Self.hostCheckBytes(of: $1, in: state) }
        guard hostBytes <= maxBytes else { return nil }
        let own = members.map { member in
            ServiceInstance {
                ($0.service, $0.id, $0.port) = (Self.ownService, Self.ownService, Int(member.port))
                ($0.node, $0.nodeAddress) = (member.name, member.host)
            }
        }.filter { !isPassingOnly || state.hostStatus(of: $0) == .passing }
        return nearestFirst(own + registered, node: { CatalogNode(of: $0).name }).filter { instance in
            (!isPassingOnly || instance.status == .passing) && tags.allSatisfy(instance.hasTag)
                && nodeMeta.allSatisfy { pair in
                    instance.nodeMeta.contains { "\($0.name):\($0.value)" == pair }
                }
                && state.allowsReader(.service(.read, instance.service))
        }
    }
}
