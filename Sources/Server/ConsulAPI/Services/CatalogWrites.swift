import Admission
import HTTP
import Primitives
import Store

/// Serves a write to `/v1/catalog`, which names its host.
struct CatalogWrites {
    private let executor: CallExecutor
    private let call: ConsulCall
    private let fields: RequestObject
    private let node: String

    init(_ executor: CallExecutor, _ call: ConsulCall, datacenter: String) throws(ConsulError) {
        let fields = try call.bodyObject()
        guard try fields.string("Datacenter") ?? datacenter == datacenter else { throw .unknownDatacenter }
        guard let node = try fields.string("Node"), Store.Limits.isValidName(node) else {
            throw .badRequest("Must provide a valid node")
        }
        (self.executor, self.call, self.fields, self.node) = (executor, call, fields, node)
    }

    func register() throws(ConsulError) {
        try fields.allowOnly([
            "Datacenter", "WriteRequest", "ID", "Node", "Address", "NodeMeta", "TaggedAddresses",
            "SkipNodeUpdate", "Service", "Check", "Checks",
        ])
        guard try fields.flag("SkipNodeUpdate") else { return try register(keeping: nil) }
        executor.catchUp(call) {
            let known: [ServiceInstance] = executor.keyspace(for: call).instances(onNode: node)
            do throws(ConsulError) { try register(keeping: CatalogNode.all(of: known).first?.instance) } catch
            { call.fail(error) }
        }
    }

    /// If there is a `known` instance, it describes the host in place of the request.
    private func register(keeping known: ServiceInstance?) throws(ConsulError) {
        let service = try fields.object("Service")
        // The first is the host's own entry.
        var instances = [ServiceInstance()]
        if !service.isEmpty {
            instances.append(
                try ServiceInstance(service, nameField: "Service", others: ["CreateIndex", "ModifyIndex"]))
        }
        var update: UpdateHost = UpdateHost { $0.node = node }
        for definition in try fields.checks() {
            let (check, id) = (try HealthCheck(catalog: definition), try definition.string("ServiceID") ?? "")
            if let error = check.validationError { throw .badRequest(error) }
            if let position = instances.firstIndex(where: { $0.id == id }) {
                instances[position].checks.append(check)
            } else {
                update.checks.append(PutCheck { ($0.selector, $0.check) = (.id(id, node: node), check) })
            }
        }
        // A caller that only registers a service or its checks needs no permission for the host's entry.
        if instances[0].checks.isEmpty, instances.count + update.checks.count > 1,
            known != nil || executor.admission.denial(of: call, [.service(.write, "")]) != nil
        {
            instances.removeFirst()
        }
        for var instance in instances {
            try describeHost(in: &instance, keeping: known)
            if let error = instance.validationError { throw .badRequest(error) }
            update.registrations.append(
                RegisterInstance { ($0.instance, $0.keepsOtherChecks) = (instance, true) })
        }
        call.audit(([node] + instances.map(\.id)).filter { !$0.isEmpty }.map { Array($0.utf8) })
        executor.write(call, update) { _ in call.finish(.yes) }
    }

    private func describeHost(in instance: inout ServiceInstance, keeping known: ServiceInstance?)
        throws(ConsulError)
    {
        let id: String = try fields.string("ID") ?? ""
        let meta: [NamedValue] = try fields.pairs("NodeMeta")
        let tagged: [NamedValue] = try fields.pairs("TaggedAddresses")
        let given: String? = try fields.string("Address")
        guard let address = known?.nodeAddress ?? given else { throw .badRequest("Must provide address") }
        instance.origin = .catalog
        instance.node = node
        instance.nodeAddress = address
        instance.nodeID = known?.nodeID ?? id
        instance.nodeMeta = known?.nodeMeta ?? meta
        instance.details.nodeTaggedAddresses = known?.details.nodeTaggedAddresses ?? tagged
    }

    func deregister() throws(ConsulError) {
        try fields.allowOnly(["Datacenter", "WriteRequest", "Node", "Address", "ServiceID", "CheckID"])
        let (service, check) = (try fields.string("ServiceID"), try fields.string("CheckID"))
        call.audit([node, service ?? check].compactMap { $0.map { Array($0.utf8) } })
        if let service {
            executor.catchUp(call) { removeInstance(service) }
        } else if let check {
            remove(
                RemoveCheck {
                    ($0.selector, $0.check) = (.check(check, node: node), check)
                })
        } else {
            remove(DeregisterNode { $0.node = node })
        }
    }

    /// A native instance has no node, and is listed under its address.
    private func removeInstance(_ id: String) {
        let (state, registered) = (executor.backend.keyspace, InstanceSelector.id(id, node: node))
        let isRegistered = (try? state.instance(selectedBy: registered)) != nil
        let native = isRegistered ? [] : state.nativeInstances(id: id, address: node)
        guard native.count < 2 else {
            return executor.authorize(call, [RequiredPermission(.write, .services, .some)]) {
                call.fail(ConsulError(ServiceRejection.ambiguous(id)))
            }
        }
        remove(DeregisterInstance { $0.selector = native.first.map { .key($0) } ?? registered })
    }

    private func remove(_ action: some Action) {
        executor.write(
            call, action, recover: { ConsulError($0).status == 404 ? .yes : nil },
            then: { _ in call.finish(.yes) })
    }
}
