import Admission
import HTTP
import Primitives
import Store

/// Parses a write to `/v1/agent`. As with Consul's agents, IDs count only within the caller's host.
struct AgentWrites {
    private let call: ConsulCall
    private let host: CallerHost

    init(call: ConsulCall) {
        self.call = call
        host = CallerHost(of: call)
    }

    private var state: Keyspace? { call.backend?.keyspace }

    /// Returns nil if the route is no write to the agent.
    func action(of route: ConsulRoute) throws(ConsulError) -> (any Action)? {
        switch route {
        case .registerService: try registerService()
        case .deregisterService: try deregisterService()
        case .maintenance: try setMaintenance()
        case .hostMaintenance: try setHostMaintenance()
        case .registerCheck: try registerCheck()
        case .deregisterCheck: try deregisterCheck()
        case .passCheck: try heartbeat(.passing)
        case .warnCheck: try heartbeat(.warning)
        case .failCheck: try heartbeat(.critical)
        case .updateCheck: try updateCheck()
        default: nil
        }
    }

    private func registerService() throws(ConsulError) -> any Action {
        let fields = try call.bodyObject()
        var instance = try ServiceInstance(fields, nameField: "Name", others: ["Check", "Checks"])
        let host: CallerHost = self.host.followingChecks(in: state)
        instance = host.placing(instance)
        let checks = try fields.checks()
        for (position, definition) in checks.enumerated() {
            let suffix = checks.count > 1 ? ":\(position + 1)" : ""
            var check = try HealthCheck(
                agent: definition, defaultID: "service:\(instance.id)\(suffix)", host: host.address,
                isRemote: host.isRemote)
            if check.name.isEmpty { check.name = "Service '\(instance.service)' check" }
            instance.checks.append(check)
        }
        if let error = instance.validationError { throw .badRequest(error) }
        var action = RegisterInstance { ($0.instance, $0.keepsStatus) = (instance, true) }
        action.keepsOtherChecks = try call.flag("replace-existing-checks") != true
        call.audit([Array("\(instance.service)/\(instance.id)".utf8)])
        guard let old = try? state?.instance(selectedBy: self.instance(instance.id)), old.node != host.name
        else { return action }
        return update(action, adopting: [old])
    }

    private func update(_ registration: RegisterInstance, adopting instances: [ServiceInstance]) -> UpdateHost
    {
        UpdateHost {
            $0.adopted = instances.map(\.key)
            $0.node = registration.instance.node
            $0.address = host.address
            $0.registrations = [registration]
        }
    }

    private func putHostCheck(_ check: HealthCheck) -> UpdateHost {
        var registration: RegisterInstance = RegisterInstance()
        registration.instance = host.entry
        registration.instance.checks = [check]
        // Removing a failed host's entry would put its instances back in service.
        registration.instance.checks[0].definition.deregisterAfter = 0
        registration.keepsOtherChecks = true
        registration.keepsStatus = true
        return update(registration, adopting: state.map(host.formerInstances) ?? [])
    }

    private func deregisterService() throws(ConsulError) -> any Action {
        let selector = instance(try call.name(of: "service ID"))
        call.audit()
        return DeregisterInstance { $0.selector = selector }
    }

    private func setMaintenance() throws(ConsulError) -> any Action {
        let selector = instance(try call.name(of: "service ID"))
        let reason: String? = try maintenanceReason()
        return SetMaintenance { ($0.selector, $0.reason) = (selector, reason) }
    }

    /// As in Consul, a host's maintenance is a critical check.
    private func setHostMaintenance() throws(ConsulError) -> any Action {
        guard let reason = try maintenanceReason() else { return removeCheck(CatalogNode.maintenanceCheck) }
        return putHostCheck(
            HealthCheck {
                $0.id = CatalogNode.maintenanceCheck
                $0.name = "Node Maintenance Mode"
                $0.notes = HealthCheck.truncated(reason)
                $0.definition.kind = .manual
            })
    }

    /// Returns nil if the call ends the maintenance.
    private func maintenanceReason() throws(ConsulError) -> String? {
        guard let isEnabled = try call.flag("enable") else { throw .badRequest("Missing value for enable") }
        call.audit()
        call.auditDetails.setParameter("enabled", to: String(isEnabled))
        return isEnabled ? call.texts("reason").first ?? "" : nil
    }

    private func registerCheck() throws(ConsulError) -> any Action {
        let fields = try call.bodyObject()
        let check = try HealthCheck(agent: fields, host: host.address, isRemote: host.isRemote)
        if let error = check.validationError { throw .badRequest(error) }
        let service: String? = try fields.string("ServiceID")
        call.audit([Array(check.id.utf8)])
        guard let service else { return putHostCheck(check) }
        let selector: InstanceSelector = instance(service)
        return PutCheck { ($0.selector, $0.check) = (selector, check) }
    }

    private func deregisterCheck() throws(ConsulError) -> any Action {
        let id = try call.name(of: "check ID")
        call.audit()
        return removeCheck(id)
    }

    private func removeCheck(_ id: String) -> RemoveCheck {
        RemoveCheck {
            $0.selector = owner(ofCheck: id)
            $0.check = id
        }
    }

    private func updateCheck() throws(ConsulError) -> any Action {
        let fields = try call.bodyObject()
        try fields.allowOnly(["Status", "Output"])
        guard let status = try fields.status() else { throw .badRequest("Missing check status") }
        return try heartbeat(status, output: fields.string("Output"))
    }

    private func heartbeat(_ status: HealthStatus, output: String? = nil) throws(ConsulError) -> any Action {
        var action = UpdateCheck()
        action.check = try call.name(of: "check ID")
        action.selector = owner(ofCheck: action.check)
        (action.status, action.output) = (
            status, HealthCheck.truncated(output ?? call.texts("note").first ?? "")
        )
        // Passing a check only renews it.
        if status != .passing {
            call.audit()
            call.auditDetails.setParameter("status", to: status.word)
        }
        return action
    }

    private func instance(_ id: String) -> InstanceSelector {
        .id(id, node: host.node(ofInstance: id, in: state))
    }

    private func owner(ofCheck id: String) -> InstanceSelector {
        .check(id, node: host.node(ofCheck: id, in: state))
    }
}
