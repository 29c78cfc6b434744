import NodeSettings
import Platform
import ReplicaRuntime
import Store

/// Creates the event sources that the node's configuration asks for.
struct NodeFeatures {
    private let process: ProcessResources
    private let namespaces: NamespaceComponents

    init(components: RootComponents) {
        process = components.process
        namespaces = NamespaceComponents(components)
    }

    /// Appends the sources in the order in which they run. They must be closed even if this throws.
    func start(into sources: inout [any EventSource], on poller: borrowing Poller) throws(StartError) {
        if let port = namespaces.root.configuration.dnsPort {
            do {
                sources.append(
                    try DNSListener(port, namespaces: namespaces, on: poller))
            } catch { throw .failure("can't serve DNS: \(error)") }
        }
        namespaces.host.prepare(on: poller)
        sources.append(NamespaceDriver(namespaces))
        sources.append(namespaces.localPorts)
        sources.append(EtcdURLCleaner(namespaces: namespaces))
        do throws(SystemError) {
            try openConsulPorts(process.consulSockets, namespaces: namespaces, on: poller)
            try openEtcdPorts(process.etcdSockets, namespaces: namespaces, on: poller)
        } catch { throw .failure("can't start an event loop for a port: \(error)") }
    }

    /// Copies the last writes to the scheduled backups.
    func finishShutdown(isInterrupted: () -> Bool) {
        let locks: LockDelay = LockDelay(after: namespaces.root.core.keyspace)
        namespaces.host.finalBackups.finish(
            root: namespaces.root.backups.source(with: locks), isInterrupted: isInterrupted)
    }
}
