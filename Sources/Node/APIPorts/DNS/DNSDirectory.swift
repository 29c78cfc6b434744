import API
import Admission
import DNS
import NamespaceHosting
import NamespaceRuntime
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Decides which replica answers a query, and what it may show. Without a quorum, its last state counts.
final class DNSDirectory: EnvironmentAccess {
    /// How current the state behind a response is.
    struct Freshness {
        /// Whether the namespace was quiescent, and may soon be confirmed by its leader.
        var isWaking: Bool = false
        /// Describes the age of a state that no leader has confirmed recently.
        var staleness: String?
    }

    /// The lag, in election timeouts, from which a state counts as stale. An election takes less time.
    private static let staleTimeouts: Int = 4

    let environment: NodeEnvironment
    private let port: DNSPort
    private let root: ReplicaHandle
    private let host: NamespaceHost
    private let monitor: PortMonitor
    private let records: DNSRecords
    /// The replicas that answer from the state on their disk; nil stands for the root. They keep doing so
    /// between the return of a leader and their catching up.
    private var restoredGroups: Set<GroupID?> = []
    private var hasWarned = false

    init(_ port: DNSPort, namespaces: NamespaceComponents) {
        root = namespaces.root.handle
        environment = root.environment
        self.port = port
        (host, monitor) = (namespaces.host, namespaces.ports)
        records = DNSRecords(environment: environment)
    }

    private var staleLag: Instant.TimeAmount { configuration.electionTimeout * Self.staleTimeouts }

    func lookUp(_ subject: ServiceZone.Subject, in namespace: String?, freshness: inout Freshness)
        -> ServiceZone.Lookup
    {
        let namespace = namespace ?? Namespace.defaultName
        let unconfirmed: ServiceZone.Lookup = .unavailable(reason: "no leader confirms this node's state")
        guard !root.core.isRemoved else {
            return .unavailable(reason: "this node was removed from the cluster")
        }
        // The root replica knows which namespaces exist, and whether authentication is on.
        guard mayAnswer(root, of: nil) else { return unconfirmed }
        guard showsServices(in: namespace) else { return DNSRecords.unpublished }
        var handle: ReplicaHandle = root
        var group: GroupID?
        if namespace != Namespace.defaultName {
            group = host.catalogue[namespace]?.group
            guard let group else { return .instances([]) }
            guard let replica = host.servingReplica(ofNamespace: namespace) else {
                monitor.recordFailedQuery(in: namespace)
                return .unavailable(reason: "this node has no replica of the namespace")
            }
            replica.recordActivity()
            handle = replica.handle
            freshness.isWaking = replica.isWaking && lag(of: handle) > min(staleLag, port.maxLag ?? staleLag)
            guard mayAnswer(handle, of: group) else { return unconfirmed }
        }
        if lag(of: handle) >= staleLag {
            let bound: String = handle.admission.knowsAuthState ? "" : "over "
            freshness.staleness = "last confirmed \(bound)\(lag(of: handle).milliseconds / 1_000) s ago"
        }
        let source: DNSRecords.Source = DNSRecords.Source(group: group, core: handle.core) { [port] in
            !port.namesPublicServices || port.publishes($0, in: namespace)
        }
        return records.lookUp(subject, in: source)
    }

    /// For a replica that no leader has confirmed yet, this is the time since it started.
    private func lag(of replica: ReplicaHandle) -> Instant.TimeAmount { now - replica.staleness.currentAsOf }

    private func mayAnswer(_ replica: ReplicaHandle, of group: GroupID?) -> Bool {
        guard replica.staleness.permanentOutage == nil, replica.environment.failure == nil else {
            return false
        }
        if replica.admission.knowsAuthState { return port.maxLag.map { lag(of: replica) <= $0 } ?? true }
        // The state on disk has an unknown age, and an incomplete one would deny services that exist.
        guard port.maxLag == nil, replica.core.missingVote == nil, replica.core.keyspace.appliedIndex > .zero
        else { return false }
        // Unless the public services are listed, they depend on whether authentication is still off.
        let isPublic: Bool = group != nil || port.namesPublicServices || replica.admission.servesData
        if isPublic, replica.core.leaderHint == nil, lag(of: replica) >= staleLag {
            restoredGroups.insert(group)
        }
        return restoredGroups.contains(group)
    }

    private func showsServices(in namespace: String) -> Bool {
        if port.namesPublicServices { return port.publishesServices(in: namespace) }
        guard root.core.requiresCredentials else { return true }
        if !hasWarned {
            report(.warning("clients must authenticate, so DNS shows no service: set --dns-publish"))
        }
        hasWarned = true
        return false
    }
}
