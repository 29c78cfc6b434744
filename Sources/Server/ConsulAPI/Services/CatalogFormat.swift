import JSON
import Security
import Store

/// A host in the catalog.
struct CatalogNode {
    static let maintenanceCheck: String = "_node_maintenance"

    let name: String
    let instance: ServiceInstance

    init(of instance: ServiceInstance) {
        (name, self.instance) = (instance.node.isEmpty ? instance.address : instance.node, instance)
    }

    var address: String {
        HostAddress.published(instance.nodeAddress.isEmpty ? name : instance.nodeAddress) ?? ""
    }
    var hasAgent: Bool { instance.origin != .catalog }
    /// Traefik tells instances with equal IDs apart by this.
    var id: String { instance.nodeID.isEmpty ? Self.id(ofNode: name) : instance.nodeID }

    private var precedence: UInt64 { instance.key.isNodeEntry ? .max : instance.modifyIndex }

    static func id(ofNode name: String) -> String { uuid(Crypto.digest(Array(name.utf8))) }

    /// Returns the hosts of some instances, by name. A host's own entry describes it, or else its
    /// latest change.
    static func all(of instances: [ServiceInstance]) -> [CatalogNode] {
        Dictionary(instances.map(CatalogNode.init).map { ($0.name, $0) }) {
            $1.precedence > $0.precedence ? $1 : $0
        }.values.sorted { $0.name < $1.name }
    }

    func write(to json: inout JSONWriter, datacenter: String, metaName: String = "Meta") {
        json.field("ID", id)
        json.field("Node", name)
        json.field("Address", address)
        json.field("Datacenter", datacenter)
        json.pairs(
            "TaggedAddresses",
            hasAgent
                ? [NamedValue("lan", address), NamedValue("wan", address)]
                : instance.details.nodeTaggedAddresses)
        json.pairs(metaName, instance.nodeMeta)
        json.indexes(of: instance)
    }
}

/// A check as Consul lists it, which includes a host's liveness and an instance's maintenance.
struct CatalogCheck {
    let check: HealthCheck
    let node: String
    private let type: String
    private let instance: ServiceInstance

    static let example: CatalogCheck = CatalogCheck(
        check: HealthCheck(), node: "", type: "", instance: ServiceInstance())

    static func liveness(of node: CatalogNode, failedHosts: [String]) -> [CatalogCheck] {
        var check: HealthCheck = HealthCheck()
        check.id = HealthCheck.livenessID
        check.name = "Serf Health Status"
        check.status =
            failedHosts.contains(node.name) ? .critical : .passing
        if check.status == .critical { check.output = "Agent not live or unreachable" }
        guard node.hasAgent || check.status == .critical else { return [] }
        return [CatalogCheck(check: check, node: node.name, type: "", instance: .init())]
    }

    static func all(of instance: ServiceInstance) -> [CatalogCheck] {
        var checks = instance.checks.map {
            (
                $0,
                $0.definition.kind == .manual
                    ? ($0.id == CatalogNode.maintenanceCheck ? "maintenance" : "") : $0.definition.kind.word
            )
        }
        if let reason = instance.maintenance {
            let id = "_service_maintenance:\(instance.id)"
            checks.append(
                (
                    HealthCheck { ($0.id, $0.name, $0.notes) = (id, "Service Maintenance Mode", reason) },
                    "maintenance"
                ))
        }
        let node = CatalogNode(of: instance).name
        return checks.map { CatalogCheck(check: $0, node: node, type: $1, instance: instance) }
    }

    /// Returns the checks of an instance's host, followed by its own.
    static func affecting(_ instance: ServiceInstance, in state: Keyspace) -> [CatalogCheck] {
        (state.hostEntry(of: instance).map(all) ?? []) + all(of: instance)
    }

    func write(to json: inout JSONWriter) {
        json.field("Node", node)
        json.field("CheckID", check.id)
        json.field("Name", check.name)
        json.field("Status", check.status.word)
        json.field("Notes", check.notes)
        json.field("Output", check.output)
        json.field("ServiceID", instance.id)
        json.field("ServiceName", instance.service)
        json.strings("ServiceTags", of: instance.tags)
        json.field("Type", type)
        json.object("Definition", writeDefinition)
        json.indexes(of: instance)
    }

    /// Only an outside program runs a catalog check, so it must be able to read its definition.
    private func writeDefinition(to json: inout JSONWriter) {
        let definition: CheckDefinition = check.definition
        guard definition.kind == .manual, !definition.target.isEmpty else { return }
        json.field(definition.target.contains("/") ? "HTTP" : "TCP", definition.target)
        json.field("Method", definition.method)
        json.object("Header") { json in
            for name in Set(definition.headers.map(\.name)).sorted() {
                json.strings(name, of: definition.headers.filter { $0.name == name }.map(\.value))
            }
        }
        json.field("Body", definition.options.body)
        json.field("TLSServerName", definition.options.serverName)
        json.field("TLSSkipVerify", definition.skipsTLSVerification)
        json.field("Interval", "\(definition.interval)ms")
        json.field("Timeout", "\(definition.timeout)ms")
        json.field("DeregisterCriticalServiceAfter", "\(definition.deregisterAfter)ms")
    }
}

extension ConsulCall {
    func checkListing() throws(ConsulError) -> Listing<CatalogCheck> {
        try Listing(self, example: CatalogCheck.example) { $1.write(to: &$0) }
    }

    func serviceListing() throws(ConsulError) -> Listing<ServiceInstance> {
        try Listing(self, example: ServiceInstance()) { $0.service($1) }
    }
}

extension JSONWriter {
    mutating func pairs(_ name: String, _ pairs: [NamedValue]) {
        object(name) { json in for pair in pairs { json.field(pair.name, pair.value) } }
    }

    fileprivate mutating func indexes(of instance: ServiceInstance) {
        field("CreateIndex", instance.createIndex)
        field("ModifyIndex", instance.modifyIndex)
    }

    /// Writes the members of an instance. In the flat form they share an object with those of its host.
    mutating func service(_ instance: ServiceInstance, isFlat: Bool = false) {
        let prefix = isFlat ? "Service" : ""
        field(prefix + "ID", instance.id)
        field(isFlat ? "ServiceName" : "Service", instance.service)
        strings(prefix + "Tags", of: instance.tags)
        field(prefix + "Address", HostAddress.published(instance.address) ?? "")
        object(prefix + "TaggedAddresses") { json in
            for tagged in instance.details.taggedAddresses {
                json.object(tagged.tag) { json in
                    json.field("Address", tagged.address)
                    json.field("Port", tagged.port)
                }
            }
        }
        pairs(prefix + "Meta", instance.meta)
        field(prefix + "Port", instance.port)
        object(prefix + "Weights") { json in
            json.field("Passing", instance.passingWeight)
            json.field("Warning", instance.warningWeight)
        }
        field(prefix + "EnableTagOverride", instance.enablesTagOverride)
        pairs(prefix + "Proxy", [])
        pairs(prefix + "Connect", [])
        field(prefix + "Kind", "")
        if !isFlat { indexes(of: instance) }
    }

    /// Writes an object with a member for each instance's ID.
    mutating func services(_ name: String? = nil, of instances: [ServiceInstance]) {
        var ids: Set<String> = [""]
        object(name) { json in
            for instance in instances where ids.insert(instance.id).inserted {
                json.object(instance.id) { $0.service(instance) }
            }
        }
    }
}
