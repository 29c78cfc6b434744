/// Wires the components that host namespaces to those of the root replica.
struct NamespaceComponents {
    let host: NamespaceHost
    let router: NamespaceRouter
    private let monitor: NamespaceMonitor

    init(components: NodeComponents, process: ProcessResources) {
        let root = RootReplica(components: components, process: process)
        host = NamespaceHost(root: root, peerConnections: components.cluster.peerConnections)
        router = NamespaceRouter(root: root, rootRouter: components.requestRouter, host: host)
        monitor = NamespaceMonitor(root: root, host: host)

        components.effectRouter.onCatalogueChanged = { [unowned host] in host.catalogueChanged() }
        components.inputRouter.onAddresses = { [unowned host] in host.setAddresses($0, of: $1) }
        components.shutdown.areNamespacesDrained = { [unowned host] in host.isDrained }
        components.operations.collector.namespaceChecks = { [unowned monitor] in monitor.checks() }
        components.operations.exporter.namespaceCounts = { [unowned monitor] in monitor.counts }
        components.operations.resources.namespaceBytes = { [unowned monitor] in monitor.memoryBytes }
    }
}
