import API
import Admission
import ConsulAPI
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Decides which replica answers a query, and what it may show.
final class DNSDirectory: EnvironmentAccess {
    /// What one query has learned from the event loops of namespaces.
    struct Lookups {
        fileprivate var results: [String: [ServiceZone.Subject: DNSReader.Result]] = [:]
        fileprivate var missing: (namespace: String, subjects: Set<ServiceZone.Subject>)?
        /// That of the last response that was made of them.
        fileprivate(set) var freshness: DNSReader.Freshness = DNSReader.Freshness()

        /// Whether a response is only provisional, because ``fetch(_:then:)`` must come first.
        var isIncomplete: Bool { missing != nil }
    }

    private static let noReplica: ServiceZone.Lookup = .unavailable(
        reason: "this node has no replica of the namespace")

    let environment: NodeEnvironment
    private let port: DNSPort
    private let root: HostedReplica
    /// Whether other machines can reach the port, and must be served only with authentication enabled.
    private let isConfined: Bool
    private let host: NamespaceHost
    private let ports: PortHost
    private let rootReader: DNSReader
    /// By event loop.
    private var readers: [ObjectIdentifier: DNSReader] = [:]
    private var hasWarned = false

    init(_ port: DNSPort, root: HostedReplica, gate: ConnectionGate, host: NamespaceHost, ports: PortHost) {
        self.root = root
        environment = root.environment
        self.port = port
        isConfined = gate.policy.isConfined && gate.exposedAddresses.contains(port.listen)
        self.host = host
        self.ports = ports
        rootReader = DNSReader(port, environment.configuration)
    }

    func lookUp(_ subject: ServiceZone.Subject, in namespace: String?, _ lookups: inout Lookups)
        -> ServiceZone.Lookup
    {
        let namespace = namespace ?? Namespace.defaultName
        guard !root.core.isRemoved else {
            return .unavailable(reason: "this node was removed from the cluster")
        }
        // The root replica knows which namespaces exist, and whether authentication is on.
        guard rootReader.mayAnswer(root, of: nil) else { return DNSReader.unconfirmed }
        // The source address of a datagram proves nothing, so this machine gets no answer either.
        guard !isConfined || root.admission.isAuthEnabled == true else {
            return .unavailable(reason: "authentication is off, and this node lacks --allow-insecure")
        }
        lookups.freshness.isDoubtful = rootReader.isDoubtful(root)
        guard showsServices(in: namespace) else { return DNSRecords.unpublished }
        let known: DNSReader.Result? =
            namespace == Namespace.defaultName
            ? rootReader.read(subject, from: root, nodes: memberList) : lookups.results[namespace]?[subject]
        if let known {
            lookups.freshness = known.freshness
            return known.lookup
        }
        guard host.catalogue[namespace] != nil else { return .instances([]) }
        guard ports.loop(serving: namespace) != nil else {
            ports.monitor.recordFailedQuery(in: namespace)
            return Self.noReplica
        }
        if lookups.missing == nil { lookups.missing = (namespace, []) }
        if lookups.missing?.namespace == namespace { lookups.missing?.subjects.insert(subject) }
        return .unavailable(reason: "too many queries wait for the namespace")
    }

    /// Reads the missing subjects on their replica's event loop.
    func fetch(_ lookups: Lookups, then completion: @escaping (Lookups) -> Void) {
        var lookups: Lookups = lookups
        guard let (namespace, subjects) = lookups.missing.take(), let loop = ports.loop(serving: namespace)
        else { return completion(lookups) }
        let reader: DNSReader = readers[loop] ?? DNSReader(port, configuration)
        readers[loop] = reader
        ports.run(in: namespace) { [nodes = memberList] replica in
            subjects.map { ($0, reader.read($0, from: replica, nodes: nodes)) }
        } completion: { results in
            for (subject, result) in results ?? subjects.map({ ($0, DNSReader.Result(Self.noReplica)) }) {
                lookups.results[namespace, default: [:]][subject] = result
            }
            completion(lookups)
        }
    }

    private func showsServices(in namespace: String) -> Bool {
        if port.namesPublicServices { return port.publishesServices(in: namespace) }
        guard root.core.requiresCredentials || root.admission.isClosed else { return true }
        if !hasWarned {
            report(.warning("clients must authenticate, so DNS shows no service: set --dns-publish"))
        }
        hasWarned = true
        return false
    }
}
