import Backups
import NodeServices
import NodeSettings
import Platform
import ReplicaRuntime
import Security
import Storage
import Store
import Transport
import WAL

/// Keeps a node safe when the catalogue assigns it more replicas than fit.
struct HostingCapacity {
    /// The client connections that replicas never displace.
    private static let minClients: Int = 64
    /// The free disk space that a new replica needs.
    static let minFreeDisk: Int = 4 * DiskBudget.minFree
    private static let physicalMemory: Int = Memory.available()

    private let environment: NodeEnvironment
    private let http: HTTPTransport
    private let sockets: [APISocket]
    /// The connections that each port allows while the node has no replicas.
    private let connectionsPerPort: Int
    private let descriptorLimit: Int = ProcessLimits.raiseDescriptorLimit(0)

    init(environment: NodeEnvironment, http: HTTPTransport, sockets: [APISocket]) {
        self.environment = environment
        self.http = http
        self.sockets = sockets
        connectionsPerPort = http.maxConnections
    }

    /// Takes the descriptors of the replicas from the clients' share, if the limit is too low for both.
    func limitClients(beside replicas: Int) {
        let ports: Int = 1 + sockets.count
        let left: Int = descriptorLimit - replicas * DescriptorBudget.replicaUse
        let handshakes: Int = environment.configuration.tls == nil ? 0 : HandshakeWorker.descriptors * ports
        let budget: DescriptorBudget = DescriptorBudget(
            clients: connectionsPerPort * ports,
            descriptors: max(left - handshakes, left / 2) - environment.configuration.optionalDescriptors)
        let count: Int = min(
            connectionsPerPort, max(1, max(Self.minClients, budget.clientConnections) / ports))
        // Peers use the same port, and must not take the clients' slots.
        http.maxConnections = count + (replicas > 0 ? http.peerConnectionCount : 0)
        for socket in sockets { socket.limitConnections(to: count) }
    }

    /// Returns why the process lacks the descriptors for a further replica; nil if it has them.
    func obstacle(toOpeningBeside replicas: Int) -> String? {
        let connections: Int = sockets.reduce(http.openConnections - http.peerConnectionCount) {
            $0 + $1.openConnections
        }
        let needed: Int =
            DescriptorBudget.descriptors(
                for: max(
                    DescriptorBudget.minClientConnections, connections - DescriptorBudget.peerConnections))
            + (replicas + 1) * DescriptorBudget.replicaUse + environment.configuration.threadDescriptors
        guard needed > descriptorLimit else { return nil }
        return "it would need too many open files: the process is limited to \(descriptorLimit) (ulimit -Hn)"
    }

    /// Returns why a replica does not fit in memory or on the disk; nil if it does. Waits for the disk.
    static func obstacle(
        toLoading directory: ReplicaDirectory, of namespace: Namespace, in dataDirectory: String,
        budget: MemoryBudget
    ) -> String? {
        let exists: Bool = directory.exists || namespace.isSeeded(on: directory.replica)
        // A voter's data is loaded even beyond --memory-limit, because only then can it be deleted.
        let memory: Int = exists && !namespace.isJoining(directory.replica) ? physicalMemory : budget.critical
        let store: CheckpointStore<PosixDisk> = CheckpointStore(
            disk: PosixDisk(), directory: directory.path + "/checkpoints")
        guard Memory.used() + ((try? store.list())?.first?.bytes ?? 0) < memory else { return memoryObstacle }
        return exists || FileSystemSpace(of: dataDirectory)?.free ?? .max >= minFreeDisk ? nil : diskObstacle
    }

    /// Returns why a replica that is still copying its data must give up; nil if it may continue.
    static func obstacle(toJoining environment: NodeEnvironment) -> String? {
        let condition: ResourceCondition = environment.account.condition
        if condition.diskShortage != nil { return Self.diskObstacle }
        return condition.isMemoryFull && Memory.used() >= environment.memoryBudget.full
            ? Self.memoryObstacle : nil
    }

    private static let memoryObstacle: String = "it does not fit in the node's memory"
    private static let diskObstacle: String = "it does not fit on the node's disk"
}
