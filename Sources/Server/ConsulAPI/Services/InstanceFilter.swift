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
    var members: [ConsulMember] = []

    init(_ call: ConsulCall) throws(ConsulError) {
        let isOfService = call.route == .serviceHealth || call.route == .catalogService
        tags = isOfService ? call.texts("tag").filter { !$0.isEmpty } : []
        nodeMeta = call.texts("node-meta").map { $0.contains(":") ? $0 : $0 + ":" }
        isPassingOnly = try call.flag("passing") == true && call.route == .serviceHealth
    }

    func cacheKey(path: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        writer.sized(path)
        writer.bool(isPassingOnly)
        writer.varint(UInt64(tags.count))
        for text in tags + nodeMeta { writer.string(text) }
        return writer.take()
    }

    /// Returns the matching instances that the reader may see. Without a service, node entries are included.
    /// Returns nil if an unfiltered listing would exceed `maxBytes`.
    func instances(of service: String? = nil, in state: Keyspace, maxBytes: Int) -> [ServiceInstance]? {
        guard let registered = state.allInstances(of: service, maxBytes: maxBytes) else { return nil }
        let own = members.map { member in
            ServiceInstance {
                ($0.service, $0.id, $0.port) = (Self.ownService, Self.ownService, Int(member.port))
                ($0.node, $0.nodeAddress) = (member.name, member.host)
            }
        }
        return (own + registered).filter { instance in
            (!isPassingOnly || instance.status == .passing) && tags.allSatisfy(instance.hasTag)
                && nodeMeta.allSatisfy { pair in
                    instance.nodeMeta.contains { "\($0.name):\($0.value)" == pair }
                }
                && state.allowsReader(.service(.read, instance.service))
        }
    }
}
