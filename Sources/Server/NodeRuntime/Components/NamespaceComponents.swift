import PeerTransport
import Platform
import Primitives

/// Wires the components that host, place and relay namespaces to those of the root replica.
struct NamespaceComponents {
    let root: RootReplica
    let host: NamespaceHost
    let router: NamespaceRouter
    let relay: RelayService
    let ports: PortMonitor
    private let controller: PlacementController
    private let reporter: NodeReporter
    private let monitor: NamespaceMonitor

    init(components: NodeComponents, process: ProcessResources) {
        root = RootReplica(components: components, process: process)
        host = NamespaceHost(root: root, peerConnections: components.cluster.peerConnections)
        relay = RelayService(root: root, host: host)
        router = NamespaceRouter(root: root, rootRouter: components.requestRouter, host: host, relay: relay)
        controller = PlacementController(root: root, host: host)
        reporter = NodeReporter(root: root, host: host)
        ports = PortMonitor(root: root, host: host)
        monitor = NamespaceMonitor(root: root, host: host, relay: relay, ports: ports)

        host.onCatalogueChanged = { [unowned router, unowned controller] in
            router.retrySoon()
            controller.catalogueChanged()
        }
        host.onHoldDetached = { [unowned relay] in relay.continueHold($0, of: $1, in: $2, on: $3) }
        components.effectRouter.onCatalogueChanged = { [unowned host] in host.catalogueChanged() }
        components.inputRouter.onAddresses = { [unowned host, inline = process.inlineTransport] found, peer in
            inline.perform(.setAddresses(peer: peer, authority: found.authority, addresses: found.all))
            host.setAddresses(found, of: peer)
        }
        components.shutdown.areNamespacesDrained = { [unowned host, unowned relay] in
            host.isDrained && relay.isIdle
        }
        components.operations.collector.namespaceChecks = { [unowned monitor] in monitor.checks() }
        components.operations.exporter.namespaceCounts = { [unowned monitor] in monitor.counts }
        components.operations.resources.namespaceBytes = { [unowned monitor] in monitor.memoryBytes }
    }

    var deadline: Instant { min(host.deadline, router.deadline, relay.deadline, controller.deadline) }

    /// Runs after the root replica's turn.
    func finishTurn(on poller: borrowing Poller) {
        host.followRoot(on: poller)
        controller.advance()
        reporter.advance()
        ports.advance()
        router.retryParked()
        host.runReplicas()
        relay.finishTurn(on: poller)
    }

    func close() {
        host.close()
        relay.client.stop()
    }
}
