import Admission
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Connects the etcd, Consul and DNS ports to the event loops of their replicas. Only the main one uses it.
final class PortHost {
    private struct Port {
        let namespace: String?
        let loop: LoopHandle
        var status: PortStatus
    }

    let monitor: PortMonitor
    private let root: RootReplica
    private let host: NamespaceHost
    private var ports: [Port] = []

    init(root: RootReplica, scheduler: NodeScheduler, host: NamespaceHost) {
        self.root = root
        self.host = host
        monitor = PortMonitor(root: root, host: host)
        scheduler.responses.onShortage { [weak self] in
            for (index, port) in (self?.ports ?? []).enumerated() { port.loop.send(.port(index, .shortage)) }
        }
    }

    /// Starts an etcd or Consul port on the event loop that will run the replica of its namespace.
    func open(_ port: APIPort, on poller: borrowing Poller, start: @escaping PortFactory)
        throws(SystemError)
    {
        let loop: LoopHandle = try host.loops.loop(forPortOf: port.namespace, on: poller)
        let status: PortStatus = status(of: port.namespace)
        loop.send(.openPort(ports.count, status, start))
        ports.append(Port(namespace: port.namespace, loop: loop, status: status))
    }

    /// Logs that a port is open, and returns its URL.
    @discardableResult func announce(_ socket: APISocket, of apiName: String) -> String {
        let scope: String = socket.settings.namespace.map { " for the namespace '\($0)'" } ?? ""
        let url: String = socket.url(on: root.memberList.localMember, usesTLS: root.configuration.tls != nil)
        root.report(.notice("serving the \(apiName) API\(scope) at \(url)"))
        return url
    }

    /// Runs after the root replica's turn.
    func advance() {
        monitor.advance()
        for index in ports.indices {
            let status: PortStatus = status(of: ports[index].namespace)
            guard exchange(&ports[index].status, with: status) != status else { continue }
            ports[index].loop.send(.port(index, .status(status)))
        }
    }

    func perform(_ call: RootCall, number: UInt64, ofPort index: Int) {
        call(root) { [weak self] in self?.ports[index].loop.send(.port(index, .reply(number, $0))) }
    }

    private func status(of namespace: String?) -> PortStatus {
        PortStatus(
            group: namespace.flatMap { host.catalogue[$0]?.group },
            missingReason: namespace.map(monitor.reason(forMissing:)) ?? "",
            isStopping: root.environment.isStopping, isDraining: root.environment.isDraining,
            isAuthEnabled: root.replica.admission.isAuthEnabled)
    }

    // MARK: DNS

    /// Identifies the event loop of a namespace's replica; nil if this node has none that serves.
    func loop(serving namespace: String) -> ObjectIdentifier? {
        replica(serving: namespace).map { ObjectIdentifier($0.loop) }
    }

    /// Runs `body` on that loop, and later `completion` on this one. Its argument is nil if the replica is
    /// gone.
    func run<Value: Sendable>(
        in namespace: String, _ body: @escaping @Sendable (NamespaceReplica) -> Value,
        completion: @escaping (Value?) -> Void
    ) {
        guard let replica = replica(serving: namespace) else { return completion(nil) }
        host.loops.run(on: replica, body, completion: completion)
    }

    private func replica(serving namespace: String) -> OpenReplica? {
        host.catalogue[namespace].flatMap { host.loops[$0.group] }.flatMap {
            $0.status.servesRequests ? $0 : nil
        }
    }
}
