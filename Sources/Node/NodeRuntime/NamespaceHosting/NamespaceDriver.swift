import HTTP
import NodeServices
import Platform
import Primitives
import ReplicaRuntime

/// Passes the native port's requests to their namespaces, and runs the turns of the replicas and the relay.
final class NamespaceDriver: EventSource {
    private let namespaces: NamespaceComponents
    private let http: HTTPTransport
    private let root: HostedReplica

    init(_ namespaces: NamespaceComponents, http: HTTPTransport) {
        self.namespaces = namespaces
        self.http = http
        root = namespaces.root.replica
    }

    var deadline: Instant { namespaces.deadline }

    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool {
        namespaces.host.loops.handle(event)
    }

    func readUrgentInput() {
        namespaces.host.loops.readUrgentInput()
    }

    func dispatch(on poller: borrowing Poller) {
        http.forEachEvent { event in
            switch event {
            case .request(let handle, let request) where request.hasPathPrefix("/peer/"):
                namespaces.peerRouter.route(request, on: handle)
            case .request(let handle, let request): namespaces.router.route(request, on: handle)
            case .closed(let handle):
                root.requestClosed(handle)
                namespaces.router.requestClosed(handle)
                namespaces.relay.requestClosed(handle)
            case .drained(let handle):
                root.requestDrained(handle)
                namespaces.router.requestDrained(handle)
                namespaces.relay.requestDrained(handle)
            case .peerClosed(let connection):
                root.peerClosed(connection)
                namespaces.host.loops.broadcast(.peerClosed(connection))
            }
        }
        // The other loops can begin while this one runs the root replica.
        namespaces.host.loops.flush()
    }

    func finishTurn(on poller: borrowing Poller) { namespaces.finishTurn(on: poller) }
    func endTurn() { namespaces.host.loops.endTurn() }

    func close() { namespaces.close() }
}
