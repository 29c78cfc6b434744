import DiskIO
import HTTPServer
import NamespaceRuntime
import NodeServices
import NodeSettings
import NodeStorage
import Platform
import ReplicaRuntime
import RootRuntime
import Store
import TLS
import WAL

/// Keeps a node safe when the catalogue assigns it more replicas than fit.
struct ReplicaAdmission {
    /// The client connections that replicas never displace.
    private static let minClients: Int = 64
    /// The free disk space that a new replica needs.
    static let minFreeDisk: Int = 4 * DiskBudget.minFree

    private let environment: NodeEnvironment
    private let http: HTTPTransport
    private let sockets: [APISocket]
    /// The connections that each port allows while the node has no replicas.
    private let connectionsPerPort: Int
    private let descriptorLimit: Int = ProcessLimits.raiseDescriptorLimit(0)
    private let physicalMemory: Int = Memory.available()

    init(environment: NodeEnvironment, process: ProcessResources) {
        self.environment = environment
        http = process.http
        sockets = process.etcdSockets + process.consulSockets
        connectionsPerPort = process.http.maxConnections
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
        for socket in sockets { socket.server.maxConnections = count }
    }

    /// Returns why a replica can't be opened beside the others; nil if it can.
    func obstacle(toOpening directory: ReplicaDirectory, of namespace: Namespace, beside replicas: Int)
        -> String?
    {
        let connections: Int = sockets.reduce(http.openConnections - http.peerConnectionCount) {
            $0 + $1.server.openConnections
        }
        let needed: Int =
            DescriptorBudget.descriptors(
                for: max(
                    DescriptorBudget.minClientConnections, connections - DescriptorBudget.peerConnections))
            + (replicas + 1) * DescriptorBudget.replicaUse + environment.configuration.threadDescriptors
        guard needed <= descriptorLimit else {
            return
                "it would need too many open files: the process is limited to \(descriptorLimit) (ulimit -Hn)"
        }
        let exists: Bool = directory.exists || namespace.isSeeded(on: directory.replica)
        // A voter's data is loaded even beyond --memory-limit, because only then can it be deleted.
        let memory: Int =
            exists && !namespace.isJoining(directory.replica)
            ? physicalMemory : environment.memoryBudget.critical
        let store: CheckpointStore<PosixDisk> = CheckpointStore(
            disk: PosixDisk(), directory: directory.path + "/checkpoints")
        guard Memory.used() + ((try? store.list())?.first?.bytes ?? 0) < memory else {
            return Self.memoryObstacle
        }
        let free: Int = FileSystemSpace(of: environment.configuration.dataDirectory)?.free ?? .max
        return exists || free >= Self.minFreeDisk ? nil : Self.diskObstacle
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
