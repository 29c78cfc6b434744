import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Store

/// Removes the URLs of this node's former etcd ports from the member lists, where clients would find them.
final class EtcdURLCleaner: EnvironmentAccess, EventSource {
    private static let interval = Instant.TimeAmount.seconds(5)

    let environment: NodeEnvironment
    private let root: HostedReplica
    private let host: NamespaceHost
    /// The namespaces that have a port; nil stands for the default one.
    private let served: Set<String?>
    private var nextRun = Instant.zero

    init(root: HostedReplica, host: NamespaceHost) {
        self.root = root
        self.host = host
        environment = root.environment
        served = Set(environment.configuration.etcdPorts.map(\.namespace))
    }

    /// A node with a leader wakes for its heartbeats.
    var deadline: Instant { .never }

    func handle(_: Poller.Ready, on _: borrowing Poller) -> Bool { false }

    func dispatch(on _: borrowing Poller) {
        guard nextRun <= now else { return }
        nextRun = now + Self.interval
        if !served.contains(nil) { Self.removeURL(from: root) {} }
        host.forEachReplica(where: \.hasEtcdURL) { [served] replica in
            guard !served.contains(replica.configuration.namespace) else { return }
            Self.removeURL(from: replica.hosted) { replica.recordActivity() }
        }
    }

    private static func removeURL(from replica: HostedReplica, wake: () -> Void) {
        let (core, member) = (replica.core, replica.environment.memberList.localID)
        guard core.keyspace.etcdURL(of: member) != nil, !core.isRemoved else { return }
        wake()
        replica.submitter.submitInternal(.act(AnyAction(PublishEtcdURL { $0.member = member })))
    }
}
