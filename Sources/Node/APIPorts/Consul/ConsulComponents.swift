import HTTPServer
package import NamespaceHosting
package import NodeServices
import NodeSettings
package import Platform
import Primitives
import ReplicaRuntime
import RootRuntime

/// Wires the node's Consul ports, and runs their part of each turn.
package final class ConsulComponents: EventSource {
    private let listeners: [ConsulListener]
    private let metrics: NodeMetrics

    /// Returns nil if the node has no such port.
    package init?(
        _ sockets: [APISocket], namespaces: NamespaceComponents,
        on poller: borrowing Poller
    ) throws(SystemError) {
        guard !sockets.isEmpty else { return nil }
        let environment: NodeEnvironment = namespaces.root.environment
        let datacenter: String = environment.configuration.consulDatacenter
        for socket in sockets {
            try socket.server.register(with: poller)
            try socket.server.distributeConnections(
                over: namespaces.root.process.ioThreads, on: poller,
                parse: { ParsedConsulRequest($0, datacenter: datacenter) })
        }
        metrics = namespaces.root.services.metrics
        listeners = sockets.map {
            ConsulListener($0, namespaces: namespaces)
        }
        metrics.enableConsul()
        for socket in sockets {
            let scope = socket.settings.namespace.map { " for the namespace '\($0)'" } ?? ""
            let url = socket.url(
                on: environment.memberList.localMember, usesTLS: environment.configuration.tls != nil)
            namespaces.root.report(.notice("serving the Consul API\(scope) at \(url)"))
        }
    }

    var deadline: Instant { listeners.reduce(.never) { min($0, $1.deadline) } }

    /// Returns false if the event belongs to no Consul port.
    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        for listener in listeners where listener.handle(event, on: poller) { return true }
        return false
    }

    func dispatch(on poller: borrowing Poller) { for listener in listeners { listener.dispatch(on: poller) } }

    func finishTurn(on poller: borrowing Poller) {
        for listener in listeners { listener.finishTurn(on: poller) }
        metrics.recordConsulQueries(blocked: listeners.reduce(0) { $0 + $1.blockedCount })
    }

    func close() {
        for listener in listeners { listener.close() }
    }
}
