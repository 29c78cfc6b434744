import Admission
import HTTP
import JSON
import Store

/// Plans the reads of `/v1/health` and `/v1/catalog`.
struct CatalogQueries {
    private typealias HealthEntry = (instance: ServiceInstance, checks: [CatalogCheck])
    private typealias Render = @Sendable ([ServiceInstance], Keyspace) -> Response

    /// More instances are rendered on another thread.
    static let maxInlineInstances = 64
    /// Its host has no tagged addresses, so a filter may name any.
    private static let example: ServiceInstance = ServiceInstance { $0.origin = .catalog }

    let backend: any ConsulBackend
    let datacenter: String

    /// A query about the instances of one service.
    func service(_ call: ConsulCall, _ route: ConsulRoute) throws(ConsulError) -> ConsulQuery {
        let name = ServiceName.folded(try call.name(of: "service name"))
        var filter = try InstanceFilter(call)
        if name == InstanceFilter.ownService { filter.members = backend.members }
        let render: Render = try renderer(call, route)
        return ConsulQuery(
            topic: .service(name), permissions: [.service(.read, name)],
            isSlow: { $0.service(name)?.counts.total ?? 0 > Self.maxInlineInstances },
            cacheKey: filter.members.isEmpty ? filter.cacheKey(path: call.request.path) : nil,
            render: { [filter] state, maxBytes in
                filter.instances(of: name, in: state, maxBytes: maxBytes).map { render($0, state) }
            })
    }

    private func renderer(_ call: ConsulCall, _ route: ConsulRoute) throws(ConsulError) -> Render {
        switch route {
        case .serviceChecks:
            let listing: Listing<CatalogCheck> = try call.checkListing()
            return { instances, _ in listing.response(instances.flatMap(CatalogCheck.all)) }
        case .catalogService, .connectCatalog:
            let listing: Listing<ServiceInstance> = try flatListing(call)
            return { instances, _ in listing.response(instances) }
        default:
            let example: HealthEntry = (Self.example, [.example])
            let listing: Listing<HealthEntry> = try Listing(call, example: example) {
                [datacenter] json, entry in
                let node: CatalogNode = CatalogNode(of: entry.instance)
                json.object("Node") { node.write(to: &$0, datacenter: datacenter) }
                json.object("Service") { $0.service(entry.instance) }
                json.objects("Checks", of: entry.checks) { $1.write(to: &$0) }
            }
            return { instances, state in
                let failed: [String] = state.failedHosts
                let entries: [HealthEntry] = instances.map {
                    let liveness: [CatalogCheck] = CatalogCheck.liveness(
                        of: CatalogNode(of: $0), failedHosts: failed)
                    return ($0, liveness + CatalogCheck.affecting($0, in: state))
                }
                return listing.response(entries)
            }
        }
    }

    private func flatListing(_ call: ConsulCall) throws(ConsulError) -> Listing<ServiceInstance> {
        try Listing(call, example: Self.example) { [datacenter] json, instance in
            CatalogNode(of: instance).write(to: &json, datacenter: datacenter, metaName: "NodeMeta")
            json.service(instance, isFlat: true)
        }
    }

    /// The names and tags of all services. Its index moves with every change, as in Consul: Traefik learns of
    /// new instances from it.
    func services(_ call: ConsulCall) throws(ConsulError) -> ConsulQuery {
        let filter = try InstanceFilter(call)
        guard filter.nodeMeta.isEmpty, call.filter == nil else {
            let listing: Listing<ServiceInstance> = try flatListing(call)
            return scan(call, filter) { instances, _ in
                listing.response(instances.filter { !$0.key.isNodeEntry }) { json, selected in
                    Self.write(tags: selected.map { ($0.service, $0.tags) }, to: &json)
                }
            }
        }
        return ConsulQuery(
            topic: .registry, isSlow: { $0.registry.counts.total > Self.maxInlineInstances },
            cacheKey: filter.cacheKey(path: call.request.path),
            render: { state, _ in
                let own = [InstanceFilter.ownService].filter { state.allowsReader(.service(.read, $0)) }
                let names: [String] = own + state.services().map(\.name)
                return .json { json in
                    Self.write(tags: names.map { ($0, state.tags(ofService: $0)) }, to: &json)
                }
            })
    }

    func checksInState(_ call: ConsulCall) throws(ConsulError) -> ConsulQuery {
        let status = try call.name(of: "check state")
        guard status == "any" || HealthStatus.allowedValues.contains(status) else {
            throw .badRequest("Invalid check state: \(quoted(status.utf8))")
        }
        let filter: InstanceFilter = try InstanceFilter(call)
        let listing: Listing<CatalogCheck> = try call.checkListing()
        return scan(call, filter) { instances, state in
            let checks: [CatalogCheck] = filter.nearestFirst(
                Self.checks(of: instances, in: state), node: \.node)
            return listing.response(checks.filter { status == "any" || $0.check.status.word == status })
        }
    }

    func nodes(_ call: ConsulCall) throws(ConsulError) -> ConsulQuery {
        let filter: InstanceFilter = try InstanceFilter(call)
        let listing: Listing<CatalogNode> = try Listing(call, example: CatalogNode(of: Self.example)) {
            [datacenter] json, node in node.write(to: &json, datacenter: datacenter)
        }
        return scan(call, filter) { instances, _ in
            listing.response(filter.nearestFirst(CatalogNode.all(of: instances), node: \.name))
        }
    }

    /// The checks or the instances of one host. The caller's host exists even if it has registered nothing.
    func node(_ call: ConsulCall, _ route: ConsulRoute) throws(ConsulError) -> ConsulQuery {
        let name = try call.name(of: "node name")
        let own: [ServiceInstance] = [CallerHost(of: call).entry].filter { $0.node == name }
        let render: Render = try nodeRenderer(call, route)
        var query: ConsulQuery = scan(call, try InstanceFilter(call)) { all, state in
            let instances: [ServiceInstance] = all.filter { CatalogNode(of: $0).name == name }
            return render(instances.isEmpty ? own : instances, state)
        }
        query.cacheKey?.append(UInt8(own.count))
        return query
    }

    private func nodeRenderer(_ call: ConsulCall, _ route: ConsulRoute) throws(ConsulError) -> Render {
        if route == .nodeChecks {
            let listing: Listing<CatalogCheck> = try call.checkListing()
            return { listing.response(Self.checks(of: $0, in: $1)) }
        }
        let listing: Listing<ServiceInstance> = try call.serviceListing()
        return { [datacenter] instances, _ in
            listing.response(instances.filter { !$0.key.isNodeEntry }) { json, selected in
                guard let node = CatalogNode.all(of: instances).first else {
                    if route == .catalogNode { return json.null() }
                    return json.object { json in for name in ["Node", "Services"] { json.null(name) } }
                }
                json.object { json in
                    json.object("Node") { node.write(to: &$0, datacenter: datacenter) }
                    if route == .catalogNode { return json.services("Services", of: selected) }
                    json.objects("Services", of: selected) { $0.service($1) }
                }
            }
        }
    }

    /// A query that examines all instances.
    private func scan(
        _ call: ConsulCall, _ filter: InstanceFilter, _ render: @escaping Render
    ) -> ConsulQuery {
        var filter: InstanceFilter = filter
        filter.members = backend.members
        let members = filter.members.flatMap { "\($0.name)=\($0.authority),".utf8 }
        return ConsulQuery(
            topic: .registry, isSlow: { _ in true },
            cacheKey: filter.cacheKey(path: call.request.path) + members,
            render: { [filter] state, maxBytes in
                filter.instances(in: state, maxBytes: maxBytes).map { render($0, state) }
            })
    }

    private static func checks(of instances: [ServiceInstance], in state: Keyspace) -> [CatalogCheck] {
        let failed: [String] = state.failedHosts
        return CatalogNode.all(of: instances).flatMap { CatalogCheck.liveness(of: $0, failedHosts: failed) }
            + instances.flatMap(CatalogCheck.all)
    }

    private static func write(tags: [(service: String, tags: [String])], to json: inout JSONWriter) {
        var merged: [String: Set<String>] = [:]
        for (service, tags) in tags { merged[service, default: []].formUnion(tags) }
        json.object { json in
            for (service, tags) in merged.sorted(by: { $0.key < $1.key }) {
                json.strings(service, of: tags.sorted())
            }
        }
    }
}
