import Diagnostics
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Finds this node's etcd, Consul and DNS ports that can't serve their namespace.
final class PortMonitor: EnvironmentAccess {
    private typealias Problem = NamespacePortStats.Problem

    /// How long nodes may take to report their ports, and placement to react.
    private static let gracePeriod = Instant.TimeAmount.seconds(10)
    /// For how long a failed DNS query is reported, and for how many namespaces.
    private static let failureRetention = Instant.TimeAmount.seconds(60), maxFailures = 64

    let environment: NodeEnvironment
    private let root: RootReplica
    private let host: NamespaceHost
    private var problems: [NamespacePort: Problem] = [:]
    private var unplacedSince: [NamespacePort: Instant] = [:]
    private var failedQueries: [NamespacePort: Instant] = [:]
    private var nextCheck = Instant.zero

    init(root: RootReplica, host: NamespaceHost) {
        (environment, self.root, self.host) = (root.environment, root, host)
    }

    var checks: [NamespacePortStats] {
        problems.sorted { $0.key < $1.key }.map { port, problem in
            NamespacePortStats(api: port.api.title, namespace: port.namespace, problem: problem)
        }
    }

    /// Returns why this node has no replica of a namespace, as the rest of a sentence about the namespace.
    func reason(forMissing namespace: String) -> String {
        catalogueProblem(of: namespace)?.rawValue ?? "has no replica on this node"
    }

    /// Records that a DNS query failed because this node has no replica of the namespace.
    func recordFailedQuery(in namespace: String) {
        let port = NamespacePort(.dns, namespace)
        guard configuration.dnsPort?.namesPublicServices == false,
            failedQueries.count < Self.maxFailures || failedQueries[port] != nil
        else { return }
        failedQueries[port] = now
    }

    /// Needs no deadline, because a node with a leader wakes for its heartbeats.
    func advance() {
        guard nextCheck <= now else { return }
        nextCheck = now + .seconds(1)
        failedQueries = failedQueries.filter { port, time in
            guard now - time < Self.failureRetention, let group = host.catalogue[port.namespace]?.group else {
                return false
            }
            return host.loops[group]?.status.servesRequests != true
        }
        var current: [NamespacePort: Problem] = failedQueries.mapValues { _ in .unpublished }
        for port in configuration.namespacePorts {
            unplacedSince[port] = isUnplaced(port) ? unplacedSince[port] ?? now : nil
            let isOverdue = now - (unplacedSince[port] ?? now) >= Self.gracePeriod
            let cause: Problem = host.catalogue[port.namespace]?.isPinned == true ? .pinned : .unplaced
            current[port] = isOverdue ? cause : catalogueProblem(of: port.namespace)
        }
        for (port, problem) in current where problems[port] != problem {
            report(.warning("\(port.api.title) port: the namespace '\(port.namespace)' \(problem.rawValue)"))
        }
        for port in problems.keys where current[port] == nil {
            report(.notice("\(port.api.title) port: the warning about '\(port.namespace)' no longer applies"))
        }
        problems = current
    }

    private func catalogueProblem(of namespace: String) -> Problem? {
        guard root.core.currentAsOf != nil, host.catalogue[namespace] == nil else { return nil }
        return host.catalogue[namespace + ".0"] == nil ? .missing : .sharded
    }

    private func isUnplaced(_ port: NamespacePort) -> Bool {
        guard let namespace = host.catalogue[port.namespace], namespace.isReady else { return false }
        return !namespace.voters.contains {
            $0.node == memberList.localID
                || root.core.keyspace.placement(of: $0.node).report.ports.contains(port)
                    && root.replica.health.liveNodes.contains($0.node)
        }
    }
}

extension NodeConfiguration {
    /// The ports that need a replica of a namespace on this node, in order.
    var namespacePorts: [NamespacePort] {
        var ports: [NamespacePort] = etcdPorts.compactMap(\.namespace).map { NamespacePort(.etcd, $0) }
        ports += consulPorts.compactMap(\.namespace).map { NamespacePort(.consul, $0) }
        ports += dnsPort?.publishedNamespaces.map { NamespacePort(.dns, $0) } ?? []
        return ports.sorted()
    }
}
