import HTTP
import Store

/// Serves a write to `/v1/agent`. As with Consul's agents, IDs count only within the caller's host.
struct AgentWrites {
    let executor: CallExecutor
    let call: ConsulCall

    private var node: String { call.channel.address }

    func registerService() throws(ConsulError) {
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
        write(action)
    }

    func deregisterService() throws(ConsulError) {
        let selector = instance(try call.name(of: "service ID"))
        call.audit()
        write(DeregisterInstance { $0.selector = selector })
    }

    func setMaintenance() throws(ConsulError) {
        let selector = instance(try call.name(of: "service ID"))
        guard let isEnabled = try call.flag("enable") else { throw .badRequest("Missing value for enable") }
        let reason = isEnabled ? call.texts("reason").first ?? "" : nil
        call.audit()
        write(SetMaintenance { ($0.selector, $0.reason) = (selector, reason) })
    }

    func registerCheck() throws(ConsulError) {
        let fields = try RequestObject(body: call.request.body)
        let check = try HealthCheck(agent: fields)
        if let error = check.validationError { throw .badRequest(error) }
        let selector =
            try fields.string("ServiceID").map(instance) ?? .key(InstanceKey(service: "", id: "", node: node))
        call.audit([Array(check.id.utf8)])
        write(PutCheck { ($0.selector, $0.check) = (selector, check) })
    }

    func deregisterCheck() throws(ConsulError) {
        let id = try call.name(of: "check ID")
        call.audit()
        write(RemoveCheck { ($0.selector, $0.check) = (.check(id, node: node), id) })
    }

    func updateCheck() throws(ConsulError) {
        let fields = try RequestObject(body: call.request.body)
        try fields.allowOnly(["Status", "Output"])
        guard let status = try fields.status() else { throw .badRequest("Missing check status") }
        try heartbeat(status, output: fields.string("Output"))
    }

    func heartbeat(_ status: HealthStatus, output: String? = nil) throws(ConsulError) {
        var action = UpdateCheck()
        action.check = try call.name(of: "check ID")
        action.selector = .check(action.check, node: node)
        (action.status, action.output) = (
            status, HealthCheck.truncated(output ?? call.texts("note").first ?? "")
        )
        write(action)
    }

    private func instance(_ id: String) -> InstanceSelector { .id(id, node: node) }

    private func write(_ action: some Action) {
        executor.write(call, action) { _ in call.finish(Response(status: 200)) }
    }
}
