import Admission
import HTTP
import JSON
import Store

/// Plans the reads of `/v1/health`, `/v1/catalog` and `/v1/agent`.
struct CatalogQueries {
    /// More instances are rendered on another thread.
    private static let maxInlineInstances = 64

    let backend: any ConsulBackend
    let datacenter: String

    /// A query about the instances of one service.
    func service(_ call: ConsulCall, _ route: ConsulRoute) throws(ConsulError) -> ConsulQuery {
        let name = ServiceName.folded(try call.name(of: "service name"))
        var filter = try InstanceFilter(call)
        if name == InstanceFilter.ownService { filter.members = backend.members }
        return ConsulQuery(
            topic: .service(name), permissions: [.service(.read, name)],
            isSlow: { $0.service(name)?.counts.total ?? 0 > Self.maxInlineInstances },
            cacheKey: filter.members.isEmpty ? filter.cacheKey(path: call.request.path) : nil,
            render: { [filter, datacenter] state, maxBytes in
                guard let instances = filter.instances(of: name, in: state, maxBytes: maxBytes) else {
                    return nil
                }
                guard route != .serviceChecks else {
                    return Self.response(instances.flatMap(CatalogCheck.all))
                }
                return .json { json in
                    json.objects(of: instances) { json, instance in
                        let node = CatalogNode(of: instance)
                        guard route == .serviceHealth else {
                            node.write(to: &json, datacenter: datacenter, metaName: "NodeMeta")
                            return json.service(instance, isFlat: true)
                        }
                        json.object("Node") { node.write(to: &$0, datacenter: datacenter) }
                        json.object("Service") { $0.service(instance) }
                        let checks = CatalogCheck.liveness(of: node) + CatalogCheck.all(of: instance)
                        json.objects("Checks", of: checks) { $1.write(to: &$0) }
                    }
                }
            })
    }

    /// The names and tags of all services. Its index moves with every change, as in Consul: Traefik learns of
    /// new instances from it.
    func services(_ call: ConsulCall) throws(ConsulError) -> ConsulQuery {
        let filter = try InstanceFilter(call)
        guard filter.nodeMeta.isEmpty else {
            return try scan(call) {
                Self.response(tags: $0.filter { !$0.key.isNodeEntry }.map { ($0.service, $0.tags) })
            }
        }
        return ConsulQuery(
            topic: .registry, isSlow: { $0.registry.counts.total > Self.maxInlineInstances },
            cacheKey: filter.cacheKey(path: call.request.path),
            render: { state, _ in
                let own = [InstanceFilter.ownService].filter { state.allowsReader(.service(.read, $0)) }
                return Self.response(
                    tags: (own + state.services().map(\.name)).map { ($0, state.tags(ofService: $0)) })
            })
    }

    func checksInState(_ call: ConsulCall) throws(ConsulError) -> ConsulQuery {
        let status = try call.name(of: "check state")
        guard status == "any" || HealthStatus.allowedValues.contains(status) else {
            throw .badRequest("Invalid check state: \(quoted(status.utf8))")
        }
        return try scan(call) {
            Self.response(Self.checks(of: $0).filter { status == "any" || $0.check.status.word == status })
        }
    }

    func nodes(_ call: ConsulCall) throws(ConsulError) -> ConsulQuery {
        try scan(call) { [datacenter] instances in
            .json {
                $0.objects(of: CatalogNode.all(of: instances)) { $1.write(to: &$0, datacenter: datacenter) }
            }
        }
    }

    /// The checks or the instances of one host.
    func node(_ call: ConsulCall, _ route: ConsulRoute) throws(ConsulError) -> ConsulQuery {
        let name = try call.name(of: "node name")
        return try scan(call) { [datacenter] all in
            let instances = all.filter { CatalogNode(of: $0).name == name }
            guard route == .catalogNode else { return Self.response(Self.checks(of: instances)) }
            return .json { json in
                guard let node = CatalogNode.all(of: instances).first else { return json.null() }
                json.object { json in
                    json.object("Node") { node.write(to: &$0, datacenter: datacenter) }
                    json.services("Services", of: instances)
                }
            }
        }
    }

    /// What the caller's host has registered.
    func agent(_ call: ConsulCall, _ route: ConsulRoute) throws(ConsulError) -> ConsulQuery {
        let (node, id) = (
            call.client.address, route == .agentService ? try call.name(of: "service ID") : nil
        )
        return ConsulQuery(
            topic: .registry, isSlow: { $0.registry.counts.total > Self.maxInlineInstances },
            render: { state, maxBytes in
                let instances = state.instances(onNode: node).filter { $0.origin == .agent }
                if let id {
                    guard let found = instances.first(where: { $0.id == id }) else {
                        return ConsulError(ServiceRejection.instanceNotFound(id)).response
                    }
                    return .json { $0.object { $0.service(found) } }
                }
                guard instances.reduce(0, { $0 + $1.listingOverhead }) <= maxBytes else { return nil }
                guard route == .agentChecks else { return .json { $0.services(of: instances) } }
                var ids: Set<String> = []
                let checks = instances.flatMap(CatalogCheck.all).filter { ids.insert($0.check.id).inserted }
                return .json {
                    $0.object { json in for entry in checks { json.object(entry.check.id, entry.write) } }
                }
            })
    }

    /// A query that examines all instances.
    private func scan(_ call: ConsulCall, _ render: @escaping @Sendable ([ServiceInstance]) -> Response)
        throws(ConsulError) -> ConsulQuery
    {
        var filter = try InstanceFilter(call)
        filter.members = backend.members
        let members = filter.members.flatMap { "\($0.name)=\($0.authority),".utf8 }
        return ConsulQuery(
            topic: .registry, isSlow: { _ in true },
            cacheKey: filter.cacheKey(path: call.request.path) + members,
            render: { [filter] state, maxBytes in
                filter.instances(in: state, maxBytes: maxBytes).map(render)
            })
    }

    private static func checks(of instances: [ServiceInstance]) -> [CatalogCheck] {
        CatalogNode.all(of: instances).flatMap(CatalogCheck.liveness) + instances.flatMap(CatalogCheck.all)
    }

    private static func response(_ checks: [CatalogCheck]) -> Response {
        .json { $0.objects(of: checks) { $1.write(to: &$0) } }
    }

    private static func response(tags: [(service: String, tags: [String])]) -> Response {
        var merged: [String: Set<String>] = [:]
        for (service, tags) in tags { merged[service, default: []].formUnion(tags) }
        return .json { json in
            json.object { json in
                for (service, tags) in merged.sorted(by: { $0.key < $1.key }) {
                    json.strings(service, of: tags.sorted())
                }
            }
        }
    }
}
