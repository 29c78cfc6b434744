import Admission
import HTTP
import Store

/// Parses a write to `/v1/agent`. As with Consul's agents, IDs count only within the caller's host.
struct AgentWrites {
    let call: ConsulCall

    private var node: String { call.client.address }

    /// Returns nil if the route is no write to the agent.
    func action(of route: ConsulRoute) throws(ConsulError) -> (any Action)? {
        switch route {
        case .registerService: try registerService()
        case .deregisterService: try deregisterService()
        case .maintenance: try setMaintenance()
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
        let fields = try RequestObject(body: call.request.body)
        var instance = try ServiceInstance(fields, nameField: "Name", others: ["Check", "Checks"])
        (instance.origin, instance.node, instance.nodeAddress) = (.agent, node, node)
        let checks = try fields.checks()
        for (position, definition) in checks.enumerated() {
            let suffix = checks.count > 1 ? ":\(position + 1)" : ""
            var check = try HealthCheck(agent: definition, defaultID: "service:\(instance.id)\(suffix)")
            if check.name.isEmpty { check.name = "Service '\(instance.service)' check" }
            instance.checks.append(check)
        }
        if let error = instance.validationError { throw .badRequest(error) }
        var action = RegisterInstance { ($0.instance, $0.keepsStatus) = (instance, true) }
        action.keepsOtherChecks = try call.flag("replace-existing-checks") != true
        call.audit([Array("\(instance.service)/\(instance.id)".utf8)])
        return action
    }

    private func deregisterService() throws(ConsulError) -> any Action {
        let selector = instance(try call.name(of: "service ID"))
        call.audit()
        return DeregisterInstance { $0.selector = selector }
    }

    private func setMaintenance() throws(ConsulError) -> any Action {
        let selector = instance(try call.name(of: "service ID"))
        guard let isEnabled = try call.flag("enable") else { throw .badRequest("Missing value for enable") }
        let reason = isEnabled ? call.texts("reason").first ?? "" : nil
        call.audit()
        call.auditDetails.setParameter("enabled", to: String(isEnabled))
        return SetMaintenance { ($0.selector, $0.reason) = (selector, reason) }
    }

    private func registerCheck() throws(ConsulError) -> any Action {
        let fields = try RequestObject(body: call.request.body)
        let check = try HealthCheck(agent: fields)
        if let error = check.validationError { throw .badRequest(error) }
        let selector =
            try fields.string("ServiceID").map(instance) ?? .key(InstanceKey(service: "", id: "", node: node))
        call.audit([Array(check.id.utf8)])
        return PutCheck { ($0.selector, $0.check) = (selector, check) }
    }

    private func deregisterCheck() throws(ConsulError) -> any Action {
        let id = try call.name(of: "check ID")
        call.audit()
        return RemoveCheck { ($0.selector, $0.check) = (.check(id, node: node), id) }
    }

    private func updateCheck() throws(ConsulError) -> any Action {
        let fields = try RequestObject(body: call.request.body)
        try fields.allowOnly(["Status", "Output"])
        guard let status = try fields.status() else { throw .badRequest("Missing check status") }
        return try heartbeat(status, output: fields.string("Output"))
    }

    private func heartbeat(_ status: HealthStatus, output: String? = nil) throws(ConsulError) -> any Action {
        var action = UpdateCheck()
        action.check = try call.name(of: "check ID")
        action.selector = .check(action.check, node: node)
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

    private func instance(_ id: String) -> InstanceSelector { .id(id, node: node) }
}
