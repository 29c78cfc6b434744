import API
import NodeServices
import NodeSettings
import Platform
import ReplicaRuntime
import Store

/// Creates the event sources that the node's configuration asks for.
struct NodeFeatures {
    private let base: BaseComponents
    private let process: ProcessResources
    private let namespaces: NamespaceComponents

    init(components: NodeComponents) {
        base = components.replica.base
        process = components.process
        namespaces = NamespaceComponents(components)
    }

    /// Appends the sources in the order in which they run. They must be closed even if this throws.
    func start(into sources: inout [any EventSource], on poller: borrowing Poller) throws(StartError) {
        if let port = namespaces.root.configuration.dnsPort {
            let directory: DNSDirectory = DNSDirectory(
                port, root: namespaces.root.replica, gate: base.gate, host: namespaces.host,
                ports: namespaces.ports)
            do {
                sources.append(
                    try DNSListener(port, directory: directory, metrics: base.metrics, on: poller))
            } catch { throw .failure("can't serve DNS: \(error)") }
        }
        namespaces.host.prepare(on: poller)
        sources.append(NamespaceDriver(namespaces, http: process.http))
        sources.append(namespaces.localPorts)
        sources.append(EtcdURLCleaner(root: namespaces.root.replica, host: namespaces.host))
        if !process.consulSockets.isEmpty { base.metrics.enableConsul() }
        let tokens: EtcdTokens = EtcdTokens(root: namespaces.root, permissions: base.permissions)
        let api: HTTPAPI = base.responder.api
        do throws(SystemError) {
            try openConsulPorts(
                process.consulSockets, in: namespaces.ports, api: api, threads: process.ioThreads, on: poller)
            try openEtcdPorts(
                process.etcdSockets, in: namespaces.ports, api: api, tokens: tokens,
                threads: process.ioThreads, on: poller)
        } catch { throw .failure("can't start an event loop for a port: \(error)") }
    }

    /// Copies the last writes to the scheduled backups.
    func finishShutdown(isInterrupted: () -> Bool) {
        let locks: LockDelay = LockDelay(after: namespaces.root.core.keyspace)
        namespaces.host.finalBackups.finish(
            root: namespaces.root.replica.backups.source(with: locks), isInterrupted: isInterrupted)
    }
}
