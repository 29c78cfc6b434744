import Admission
import Primitives
import Store

/// The host of a client, which takes the place of Consul's agent.
///
/// A machine that runs a node has that node's name, and includes its `localhost` clients and its containers.
/// Any other host has its host name, or its address if that name is unknown or taken.
struct CallerHost: Sendable {
    /// How many of a name's instances are compared with the caller's address.
    private static let maxExamined: Int = 4

    private(set) var name: String
    private(set) var address: String
    /// The names under which the host may have registered before an upgrade or a change of members.
    private var formerNames: [String] = []
    private var otherMachines: [String] = []
    /// The caller's address, if each machine has a container with it.
    private var containerAddress: String?
    /// Whether no node can reach the host's `localhost`.
    private(set) var isRemote: Bool = false
    /// Whether ``name`` may change once a lookup has ended.
    private(set) var isProvisional: Bool = false

    init(of call: ConsulCall) {
        let client: String = call.client.address
        name = client
        address = client
        guard let backend = call.backend else { return }
        let nodes: [ConsulMember] = backend.clusterNodes
        var member: ConsulMember?
        if !nodes.contains(where: { $0.host == client }) {
            member = nodes.first { $0.resolvedAddress == client }
            if member == nil, backend.isContainer(client) { containerAddress = client }
        }
        if HostAddress.isLocalhost(client) || containerAddress != nil {
            member = nodes.first(where: \.isLocal)
        }
        let machine: String = member?.host ?? client
        let names: [String] = nodes.filter { $0.host == machine }.map(\.name).sorted()
        formerNames = backend.formerNodeNames.names(
            at: machine, nodes: nodes, in: backend.keyspace, now: backend.now)
        isRemote = names.isEmpty && !CheckTarget.isLoopback(client)
        guard let first = names.first else {
            if !HostAddress.isLocalhost(client) { takeHostName(from: backend, beside: nodes) }
            return
        }
        name = first
        address = HostAddress.published(machine) ?? client
        formerNames = Set(formerNames + names + [machine, client]).subtracting([first]).sorted()
        otherMachines = nodes.map(\.host).filter { $0 != machine }
    }

    private mutating func takeHostName(from backend: any ConsulBackend, beside nodes: [ConsulMember]) {
        let found: (name: String?, isPending: Bool) = backend.hostName(of: address)
        isProvisional = found.isPending
        guard let wanted = found.name, Store.Limits.isValidName(wanted), !CheckTarget.isLoopback(wanted)
        else {
            return
        }
        let folded: String = ServiceName.folded(wanted)
        let state: Keyspace = backend.keyspace
        guard !nodes.contains(where: { ServiceName.folded($0.name) == folded }),
            state.instanceKeys(onHost: wanted, limit: Self.maxExamined).allSatisfy({
                state.instance($0)?.nodeAddress == address
            })
        else { return }
        name = wanted
        formerNames = Set(formerNames + [address]).subtracting([wanted]).sorted()
    }

    /// Returns whether the host has a check under any name that it is known by.
    func hasCheck(_ id: String, in state: Keyspace) -> Bool {
        (try? state.instance(selectedBy: .check(id, node: node(ofCheck: id, in: state)))) != nil
    }

    /// Returns the host under the name that has its checks, so that no registration escapes them.
    func followingChecks(in state: Keyspace?) -> CallerHost {
        guard !formerNames.isEmpty, let state else { return self }
        var host: CallerHost = self
        host.name =
            ([name] + formerNames).first { candidate in
                let entry: ServiceInstance? = state.instance(InstanceKey(host: candidate))
                return !HostAddress.isLocalhost(candidate) && !isShared(candidate)
                    && entry?.checks.isEmpty == false
            } ?? name
        return host
    }

    /// The host's node entry, without checks.
    var entry: ServiceInstance { placing(ServiceInstance()) }

    func placing(_ instance: ServiceInstance) -> ServiceInstance {
        var placed: ServiceInstance = instance
        placed.origin = .agent
        placed.node = name
        placed.nodeAddress = address
        return placed
    }

    /// Returns the name under which the host has an instance, or ``name`` if it has none.
    func node(ofInstance id: String, in state: Keyspace?) -> String { node(in: state) { .id(id, node: $0) } }

    func node(ofCheck id: String, in state: Keyspace?) -> String { node(in: state) { .check(id, node: $0) } }

    private func node(in state: Keyspace?, _ selector: (String) -> InstanceSelector) -> String {
        guard !formerNames.isEmpty, let state else { return name }
        return ([name] + formerNames).first {
            (try? state.instance(selectedBy: selector($0)))?.origin == .agent
        } ?? name
    }

    /// Returns what the host may have registered under any of its names.
    func instances(in state: Keyspace) -> [ServiceInstance] {
        ([name] + formerNames).flatMap { state.instances(onNode: $0) }.filter {
            ($0.origin == .agent || $0.key == entry.key)
                && !(isShared($0.node) && otherMachines.contains($0.address))
        }
    }

    /// Returns the instances under former names that certainly belong to this host.
    func formerInstances(in state: Keyspace) -> [ServiceInstance] {
        instances(in: state).filter { $0.node != name && (!isShared($0.node) || $0.address == address) }
    }

    private func isShared(_ node: String) -> Bool {
        (HostAddress.isLocalhost(node) || node == containerAddress) && !otherMachines.isEmpty
    }
}
