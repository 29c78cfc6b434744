import Admission
import DNS
import NamespaceHosting
import NamespaceRuntime
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Finds the instances that DNS may show: those of published services, on replicas that are up to date.
final class DNSDirectory: EnvironmentAccess {
    private struct CacheKey: Hashable {
        let group: GroupID?, service: String
    }

    private static let maxCacheBytes = 16 << 20

    let environment: NodeEnvironment
    private let port: DNSPort
    private let root: ReplicaHandle
    private let host: NamespaceHost
    private let monitor: PortMonitor
    /// Saves decoding all instances of a service for each query.
    private var cache: [CacheKey: (index: UInt64, instances: [ServiceZone.Instance])] = [:]
    /// An estimate of the memory added since the cache was last emptied.
    private var cacheBytes = 0
    private var hasWarned = false

    init(_ port: DNSPort, namespaces: NamespaceComponents) {
        root = namespaces.root.handle
        environment = root.environment
        self.port = port
        (host, monitor) = (namespaces.host, namespaces.ports)
    }

    /// Sets `isWaking` if the lookup failed because the namespace is quiescent, and may soon succeed.
    func lookUp(_ service: String, in namespace: String?, isWaking: inout Bool) -> ServiceZone.Lookup {
        let namespace = namespace ?? Namespace.defaultName
        let stale = ServiceZone.Lookup.failure(.serverFailure, reason: "no leader confirms this node's state")
        guard !root.core.isRemoved else {
            return .failure(.serverFailure, reason: "this node was removed from the cluster")
        }
        // The root replica knows which namespaces exist, and whether authentication is on.
        guard isCurrent(root) else { return stale }
        guard isPublic(service, in: namespace) else {
            return .failure(.refused, reason: "the service is not in --dns-publish")
        }
        if namespace == Namespace.defaultName {
            return .instances(instances(CacheKey(group: nil, service: service), root.core))
        }
        guard let group = host.catalogue[namespace]?.group else { return .instances([]) }
        guard let replica = host.replica(of: group), replica.servesRequests else {
            monitor.recordFailedQuery(in: namespace)
            return .failure(.serverFailure, reason: "this node has no replica of the namespace")
        }
        replica.recordActivity()
        guard isCurrent(replica.handle) else {
            isWaking = replica.isWaking
            return stale
        }
        return .instances(instances(CacheKey(group: group, service: service), replica.core))
    }

    private func isCurrent(_ replica: ReplicaHandle) -> Bool {
        let staleness = replica.staleness
        return replica.admission.knowsAuthState && staleness.permanentOutage == nil
            && now - staleness.currentAsOf <= port.maxLag
    }

    private func isPublic(_ service: String, in namespace: String) -> Bool {
        if port.namesPublicServices { return port.publishes(service, in: namespace) }
        guard root.core.requiresCredentials else { return true }
        if !hasWarned {
            report(.warning("clients must authenticate, so DNS shows no service: set --dns-publish"))
        }
        hasWarned = true
        return false
    }

    private func instances(_ key: CacheKey, _ core: ReplicaCore) -> [ServiceZone.Instance] {
        guard ServiceName.isValid(key.service) else { return [] }
        let index = core.keyspace.serviceIndex(key.service)
        if let cached = cache[key], cached.index == index { return cached.instances }
        let registered = core.keyspace.instances(of: key.service)
        let instances = registered.compactMap(ServiceZone.Instance.init)
        let bytes = registered.reduce(0) { sum, each in
            each.tags.reduce(sum + 256) { $0 + 64 + $1.utf8.count }
        }
        if bytes > 0, cacheBytes + bytes > configuration.memory.share(of: Self.maxCacheBytes) {
            (cache, cacheBytes) = ([:], 0)
        }
        cache[key] = registered.isEmpty ? nil : (index, instances)
        cacheBytes += bytes
        return instances
    }
}

extension ServiceZone.Instance {
    /// Returns nil for an instance that must get no traffic, or whose address DNS cannot express.
    fileprivate init?(_ instance: ServiceInstance) {
        let (status, address) = (instance.status, instance.effectiveAddress)
        guard status != .critical,
            let host: ServiceZone.Host = parseIPAddress(address).map({ .address($0) })
                ?? DomainName(address).map({ .name($0) })
        else { return nil }
        let weight = status == .warning ? instance.warningWeight : instance.passingWeight
        self.init(
            host: host, port: UInt16(clamping: instance.port), weight: UInt16(clamping: weight),
            tags: instance.tags)
    }
}
