import Admission
import NodeServices
import NodeSettings
import Platform
import Primitives
import ReplicaRuntime

/// What an etcd or Consul port knows about the node. The main event loop sends it when it changes.
struct PortStatus: Equatable, Sendable {
    /// The group of the port's namespace.
    var group: GroupID?
    /// Why this node may have no replica of it, as the rest of a sentence about the namespace.
    var missingReason: String = ""
    var isStopping: Bool = false
    var isDraining: Bool = false
    /// Nil until the node knows.
    var isAuthEnabled: Bool?
}

/// Starts a port on its event loop.
typealias PortFactory = @Sendable (PortContext, borrowing Poller) throws -> any EventSource
/// Runs on the main event loop, and may call its second argument once, now or later.
typealias RootCall = @Sendable (RootReplica, _ reply: @escaping (any Sendable) -> Void) -> Void

enum PortCommand: Sendable {
    case status(PortStatus)
    case reply(UInt64, any Sendable)
    /// A response has had to wait for memory.
    case shortage
}

/// An etcd or Consul port's view of the event loop that runs both it and its replica, and its only
/// connection to the main one.
final class PortContext {
    let clock: LoopClock
    let node: any ProcessView
    let gate: ConnectionGate
    let limiter: RateLimiter
    let configuration: NodeConfiguration
    /// Nil unless the main event loop runs the port.
    let root: RootReplica?
    private(set) var status: PortStatus
    var onShortage: () -> Void = {}
    private unowned let loop: ReplicaLoop
    private let index: Int
    private var completions: [UInt64: (any Sendable) -> Void] = [:]
    private var lastNumber: UInt64 = 0

    init(index: Int, status: PortStatus, on loop: ReplicaLoop, configuration: NodeConfiguration) {
        self.index = index
        self.status = status
        self.loop = loop
        self.configuration = configuration
        clock = loop.shared.clock
        node = loop.shared.node
        gate = loop.shared.gate
        limiter = loop.shared.limiter
        root = loop.root
    }

    var now: Instant { clock.now }

    /// This node's replica of the port's namespace, if it has one that serves.
    var replica: NamespaceReplica? {
        status.group.flatMap(loop.replica(of:)).flatMap { $0.servesRequests ? $0 : nil }
    }

    /// Runs `body` on the main event loop.
    func notifyRoot(_ body: @escaping @Sendable (RootReplica) -> Void) {
        guard let root else { return loop.report(.port(index, number: 0) { root, _ in body(root) }) }
        body(root)
    }

    /// Runs `body` on the main event loop, and `completion` on this one with its reply.
    func askRoot<Value: Sendable>(
        _ body: @escaping @Sendable (RootReplica, _ reply: @escaping (Value) -> Void) -> Void,
        then completion: @escaping (Value) -> Void
    ) {
        if let root { return body(root, completion) }
        lastNumber += 1
        completions[lastNumber] = { ($0 as? Value).map(completion) }
        loop.report(.port(index, number: lastNumber) { root, reply in body(root) { reply($0) } })
    }

    func perform(_ command: PortCommand) {
        switch command {
        case .status(let status): self.status = status
        case .reply(let number, let value): completions.removeValue(forKey: number)?(value)
        case .shortage: onShortage()
        }
    }

    /// Drops the closures, which retain the port.
    func close() {
        completions = [:]
        onShortage = {}
    }
}
