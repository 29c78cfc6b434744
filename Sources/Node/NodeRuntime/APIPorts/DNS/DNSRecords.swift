import ConsulAPI
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Reads the addresses of services and hosts from a replica, and caches them.
final class DNSRecords {
    struct Source {
        /// Nil for the default namespace.
        let group: GroupID?
        let core: ReplicaCore
        /// The members of the whole cluster.
        let nodes: MemberList
        /// Whether a service may be shown. Only `*` covers the empty name, which stands for hosts themselves.
        let isPublic: (String) -> Bool
    }

    private struct CacheKey: Hashable {
        let group: GroupID?, service: String
    }

    private struct Names {
        let services: NameIndex
        let hosts: NameIndex
        let index: UInt64
        let nextRefresh: Instant
    }

    static var unpublished: ServiceZone.Lookup { .hidden(reason: "the service is not in --dns-publish") }

    private static let maxCacheBytes = 16 << 20
    private static let maxIndexedGroups: Int = 64
    /// How many of a host's instances are searched for a public one.
    private static let maxHostInstances: Int = 256
    /// Names are kept this many times longer than they took to read, which bounds their cost.
    private static let refreshFactor: Int = 100

    private let cacheLimit: Int
    /// Saves decoding all instances of a service for each query.
    private var cache: [CacheKey: (index: UInt64, instances: [ServiceZone.Instance])] = [:]
    /// An estimate of the memory added since the cache was last emptied.
    private var cacheBytes = 0
    private var namesByGroup: [GroupID?: Names] = [:]

    init(_ configuration: NodeConfiguration) {
        cacheLimit = configuration.memory.share(of: Self.maxCacheBytes) / configuration.threads
    }

    func lookUp(_ subject: ServiceZone.Subject, in source: Source) -> ServiceZone.Lookup {
        let found: ServiceZone.Lookup = find(subject, in: source)
        guard case .instances(var instances) = found else { return found }
        // Forwarders do not follow an alias, so the nodes' host names are replaced by their addresses.
        lazy var addresses: [DomainName: String] = source.nodes.members.reduce(into: [:]) { addresses, node in
            if let name = DomainName(node.peerAddress?.host ?? "") { addresses[name] = node.address }
        }
        for index in instances.indices {
            guard case .name(let name) = instances[index].host,
                let host = addresses[name].flatMap({ ServiceZone.Host($0) })
            else { continue }
            instances[index].host = host
        }
        return .instances(instances)
    }

    private func find(_ subject: ServiceZone.Subject, in source: Source) -> ServiceZone.Lookup {
        switch subject {
        case .service(let name):
            let found: [ServiceZone.Instance] = source.isPublic(name) ? instances(of: name, in: source) : []
            if !found.isEmpty { return .instances(found) }
            if name == "consul", source.isPublic(name) { return .instances(members(in: source)) }
            if !names(in: source).services.names(below: name).isEmpty { return .emptyNonTerminal }
            return source.isPublic(name) ? .instances([]) : Self.unpublished
        case .node(let name):
            let hosts: NameIndex = names(in: source).hosts
            if let host = address(of: name, in: source)
                ?? hosts.spelling(of: name).flatMap({ address(of: $0, in: source) })
            {
                return .instances([ServiceZone.Instance(host: host, port: 0, weight: 0, tags: [])])
            }
            return hosts.names(below: name).contains { address(of: $0, in: source) != nil }
                ? .emptyNonTerminal : .instances([])
        }
    }

    /// The cluster's own nodes, as in the catalog of the Consul API.
    private func members(in source: Source) -> [ServiceZone.Instance] {
        let failed: [String] = source.core.keyspace.failedHosts
        return source.nodes.members.filter { !failed.contains($0.name) }.compactMap(\.peerAddress).compactMap
        { host, port in
            ServiceZone.Host(host).map { ServiceZone.Instance(host: $0, port: port, weight: 1, tags: []) }
        }
    }

    private func names(in source: Source) -> Names {
        let index: UInt64 = source.core.keyspace.registry.index
        if let names = namesByGroup[source.group], names.index == index || source.core.now < names.nextRefresh
        {
            return names
        }
        let start: Instant = Clock.now()
        let names: Names = Names(
            services: NameIndex(source.core.keyspace.serviceNames.filter(source.isPublic)),
            hosts: NameIndex(source.core.keyspace.hostNames + source.nodes.members.map(\.name)), index: index,
            nextRefresh: source.core.now + (Clock.now() - start) * Self.refreshFactor)
        if namesByGroup.count > Self.maxIndexedGroups { namesByGroup = [:] }
        namesByGroup[source.group] = names
        return names
    }

    /// Returns the address of a host that has a public instance, or of one of the cluster's own nodes.
    private func address(of host: String, in source: Source) -> ServiceZone.Host? {
        let keyspace: Keyspace = source.core.keyspace
        for key in keyspace.instanceKeys(onHost: host, limit: Self.maxHostInstances)
        where source.isPublic(key.service) {
            if let address = keyspace.instance(key).flatMap({ ServiceZone.Host($0.nodeAddress) }) {
                return address
            }
        }
        guard source.isPublic("") else { return nil }
        return source.nodes.member(named: host)?.hosts.first.flatMap { ServiceZone.Host($0) }
    }

    private func instances(of service: String, in source: Source) -> [ServiceZone.Instance] {
        guard ServiceName.isValid(service) else { return [] }
        let key: CacheKey = CacheKey(group: source.group, service: service)
        let index = source.core.keyspace.serviceIndex(service)
        if let cached = cache[key], cached.index == index { return cached.instances }
        let registered = source.core.keyspace.instances(of: service)
        let instances = registered.compactMap(ServiceZone.Instance.init)
        let bytes = registered.reduce(0) { sum, each in
            each.tags.reduce(sum + 256) { $0 + 64 + $1.utf8.count }
        }
        if bytes > 0, cacheBytes + bytes > cacheLimit {
            (cache, cacheBytes) = ([:], 0)
        }
        cache[key] = registered.isEmpty ? nil : (index, instances)
        cacheBytes += bytes
        return instances
    }
}

extension ServiceZone.Host {
    /// Returns nil for an address that DNS cannot express, or must not publish.
    fileprivate init?(_ text: String) {
        guard
            let host: Self = parseIPAddress(text).map({ .address($0) })
                ?? DomainName(text).map({ .name($0) }),
            !host.isUnspecified
        else { return nil }
        self = host
    }
}

extension ServiceZone.Instance {
    /// Returns nil for an instance that must get no traffic, or that has no usable address.
    fileprivate init?(_ instance: ServiceInstance) {
        let status: HealthStatus = instance.status
        guard status != .critical, let host = ServiceZone.Host(instance.effectiveAddress) else { return nil }
        let weight = status == .warning ? instance.warningWeight : instance.passingWeight
        self.init(
            host: host, port: UInt16(clamping: instance.port), weight: UInt16(clamping: weight),
            tags: instance.tags)
        otherAddresses = instance.details.taggedAddresses.filter {
            ["lan_ipv4", "lan_ipv6"].contains($0.tag)
        }.compactMap { parseIPAddress($0.address) }
    }
}
