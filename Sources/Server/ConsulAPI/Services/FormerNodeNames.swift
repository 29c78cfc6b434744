import Primitives
import Store

/// Finds the names under which an address has registered: host names, and those of nodes that were removed or
/// renamed by a restore.
package final class FormerNodeNames {
    private static let refreshInterval: Instant.TimeAmount = .seconds(10)
    private static let maxExamined: Int = 4

    private var byAddress: [String: [String]] = [:]
    private var members: Set<String> = []
    /// A replica that was behind may have missed a host.
    private var nextRefresh: Instant = .zero

    package init() {}

    func names(at address: String, nodes: [ConsulMember], in state: Keyspace, now: Instant) -> [String] {
        let current: Set<String> = Set(nodes.map(\.name))
        guard current != members || nextRefresh <= now else { return byAddress[address] ?? [] }
        members = current
        nextRefresh = now + Self.refreshInterval
        byAddress = [:]
        for name in state.hostNames where !current.contains(name) {
            let keys: [InstanceKey] = state.instanceKeys(onHost: name, limit: Self.maxExamined)
            guard
                let instance = keys.lazy.compactMap({ state.instance($0) }).first(where: {
                    $0.origin == .agent
                }), instance.nodeAddress != name
            else { continue }
            byAddress[instance.nodeAddress, default: []].append(name)
        }
        return byAddress[address] ?? []
    }
}
