import HTTP
import JSON
import Store

/// Plans a read of `/v1/agent`, which shows what the caller's host has registered.
struct AgentQueries {
    let call: ConsulCall

    func query(of route: ConsulRoute) throws(ConsulError) -> ConsulQuery {
        switch route {
        case .agentServices:
            let listing: Listing<ServiceInstance> = try call.serviceListing()
            return plan(
                selecting: { !$0.key.isNodeEntry },
                render: { instances, _ in listing.response(instances) { $0.services(of: $1) } })
        case .agentChecks: return try checks()
        case .agentService:
            let id: String = try call.name(of: "service ID")
            return plan(
                selecting: { $0.id == id },
                render: { instances, _ in
                    guard let found = instances.first else {
                        return ConsulError(ServiceRejection.instanceNotFound(id)).response
                    }
                    return .json { $0.object { $0.service(found) } }
                })
        default: return try health(isByID: route == .agentHealthByID)
        }
    }

    private func checks() throws(ConsulError) -> ConsulQuery {
        let listing: Listing<CatalogCheck> = try call.checkListing()
        return plan(
            selecting: { _ in true },
            render: { instances, _ in
                var ids: Set<String> = []
                let checks: [CatalogCheck] = instances.flatMap(CatalogCheck.all).filter {
                    ids.insert($0.check.id).inserted
                }
                return listing.response(checks) { json, selected in
                    json.object { json in for entry in selected { json.object(entry.check.id, entry.write) } }
                }
            })
    }

    /// Load balancers read the health from the status code.
    private func health(isByID: Bool) throws(ConsulError) -> ConsulQuery {
        let name: String = try call.name(of: isByID ? "service ID" : "service name")
        let isText: Bool = call.wantsText
        return plan(
            selecting: { isByID ? $0.id == name : $0.key.service == ServiceName.folded(name) },
            render: { instances, state in
                guard let worst = instances.max(by: { $0.status < $1.status }) else {
                    return ConsulError(404, "\(isByID ? "ServiceId" : "ServiceName") \(name) not found")
                        .response
                }
                let code: Int = Self.statusCode(of: worst.status)
                if isText {
                    return Response(
                        status: code, contentType: "text/plain",
                        body: Array(Self.summary(of: worst, in: state).utf8))
                }
                return .json(status: code) { json in
                    if isByID { return json.object { Self.writeHealth(of: worst, in: state, to: &$0) } }
                    json.objects(of: instances) { Self.writeHealth(of: $1, in: state, to: &$0) }
                }
            })
    }

    private static func statusCode(of status: HealthStatus) -> Int {
        switch status {
        case .passing: 200
        case .warning: 429
        case .critical: 503
        }
    }

    private static func summary(of instance: ServiceInstance, in state: Keyspace) -> String {
        let isDrained: Bool = state.hostEntry(of: instance)?.indexOfCheck(CatalogNode.maintenanceCheck) != nil
        return isDrained || instance.maintenance != nil ? "maintenance" : instance.status.word
    }

    private static func writeHealth(
        of instance: ServiceInstance, in state: Keyspace, to json: inout JSONWriter
    ) {
        json.field("AggregatedStatus", summary(of: instance, in: state))
        json.object("Service") { $0.service(instance) }
        json.objects("Checks", of: CatalogCheck.affecting(instance, in: state)) { $1.write(to: &$0) }
    }

    private func plan(
        selecting isSelected: @escaping @Sendable (ServiceInstance) -> Bool,
        render: @escaping @Sendable ([ServiceInstance], Keyspace) -> Response
    ) -> ConsulQuery {
        let host: CallerHost = CallerHost(of: call)
        return ConsulQuery(
            topic: .registry, isSlow: { $0.registry.counts.total > CatalogQueries.maxInlineInstances },
            render: { state, maxBytes in
                let instances: [ServiceInstance] = host.instances(in: state).filter(isSelected)
                let bytes: Int = instances.reduce(0) {
                    $0 + $1.listingOverhead + InstanceFilter.hostCheckBytes(of: $1, in: state)
                }
                return bytes <= maxBytes ? render(instances, state) : nil
            })
    }
}
