import APIPorts
import NamespaceHosting
import NodeSettings
import Platform
import ReplicaRuntime
import RootRuntime

/// Creates the event sources that the node's configuration asks for.
struct NodeFeatures {
    private let process: ProcessResources
    private let scheduler: TurnScheduler
    private let namespaces: NamespaceComponents

    init(components: RootComponents, scheduler: TurnScheduler) {
        process = components.process
        self.scheduler = scheduler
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
        sources.append(
            NamespaceDriver(namespaces, rootScheduler: scheduler))
        do throws(SystemError) {
            let consul: ConsulComponents? = try ConsulComponents(
                process.consulSockets, namespaces: namespaces, on: poller)
            if let consul { sources.append(consul) }
        } catch { throw .failure("can't serve the Consul API: \(error)") }
        let etcd: EtcdComponents = EtcdComponents()
        sources.append(etcd)
        do throws(SystemError) {
            try etcd.start(process.etcdSockets, namespaces: namespaces, on: poller)
        } catch { throw .failure("can't serve the etcd API: \(error)") }
    }

    /// Copies the last writes to the scheduled backups.
    func finishShutdown(isInterrupted: () -> Bool) {
        namespaces.host.finalBackups.finish(
            root: namespaces.root.backups.source, isInterrupted: isInterrupted)
    }
}
