import HTTPServer
package import NamespaceHosting
package import NodeServices
import NodeSettings
package import Platform
import Primitives
import ReplicaRuntime
import RootRuntime

/// Wires the node's etcd ports, and runs their part of each turn.
package final class EtcdComponents: EventSource {
    private var listeners: [EtcdListener] = []
    private var urlCleaner: EtcdURLCleaner?

    package init() {}

    package func start(
        _ sockets: [APISocket], namespaces: NamespaceComponents,
        on poller: borrowing Poller
    ) throws(SystemError) {
        urlCleaner = EtcdURLCleaner(
            root: namespaces.root.handle, host: namespaces.host, ports: sockets.map(\.settings))
        for socket in sockets {
            try socket.server.register(with: poller)
            let listener = EtcdListener(
                socket, namespaces: namespaces)
            listeners.append(listener)
            try listener.transport.distributeConnections(over: namespaces.root.process.ioThreads, on: poller)
            let scope = socket.settings.namespace.map { " for the namespace '\($0)'" } ?? ""
            listener.report(.notice("serving the etcd API\(scope) at \(listener.url)"))
        }
    }

    var deadline: Instant { listeners.reduce(.never) { min($0, $1.deadline) } }

    /// Returns false if the event belongs to no etcd port.
    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        for listener in listeners where listener.transport.handle(event, on: poller) { return true }
        return false
    }

    func dispatch(on poller: borrowing Poller) {
        urlCleaner?.runIfDue()
        for listener in listeners { listener.dispatch(on: poller) }
    }

    func finishTurn(on poller: borrowing Poller) {
        for listener in listeners { listener.finishTurn(on: poller) }
    }

    func close() {
        for listener in listeners { listener.close() }
    }
}
