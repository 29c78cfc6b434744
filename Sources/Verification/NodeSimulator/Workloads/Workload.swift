import Primitives

/// Clients that run during the faults, and the invariants that they check.
class Workload {
    let cluster: Cluster
    let scheduler: Scheduler
    private(set) var isStopping: Bool = false
    private var running: Int = 0
    private let ended: Scheduler.Signal = Scheduler.Signal()

    init(_ cluster: Cluster) {
        self.cluster = cluster
        scheduler = cluster.scheduler
    }

    func start() {}

    /// Checks the result, after the clients have ended.
    func verify() async throws {}

    /// Starts a client of the user `app`.
    final func spawn(_ body: @escaping (Client) async throws -> Void) {
        running += 1
        scheduler.spawn { [self] in
            try await body(Client(cluster, token: cluster.appToken))
            running -= 1
            ended.notify()
        }
    }

    /// Starts a client that repeats a step, with random pauses, until the workload stops.
    final func loop(pausingUpTo pause: Instant.TimeAmount, _ step: @escaping (Client) async throws -> Void) {
        spawn { [self] client in
            while !isStopping {
                try await step(client)
                try await scheduler.sleep(upTo: pause)
            }
        }
    }

    final func requestStop() { isStopping = true }

    final func finish() async throws {
        let deadline: Instant = cluster.recoveryDeadline(
            since: cluster.recoveryDeadline(since: scheduler.now))
        let hasEnded: Bool = try await scheduler.wait(on: ended, until: deadline) { running == 0 }
        try Invariant.recovery.require(hasEnded, "a client of \(Self.self) does not finish")
        try await verify()
    }
}
