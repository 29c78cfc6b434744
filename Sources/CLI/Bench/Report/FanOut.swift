import CLISupport
import Platform
import Primitives

/// Writes one key that many connections watch.
struct FanOut: ~Copyable {
    private static let writers = 8
    /// How many puts the average watcher may be behind, so that delivery is measured and not a backlog.
    private static let maxLag = 32

    private let cluster: MeasuredCluster
    private let put: BenchRequest
    private let watchers: Int
    /// The watchers, followed by the writers.
    private let connections: [BenchConnection]
    private var poller: Poller

    init(on cluster: MeasuredCluster, watchers: Int) throws {
        let key = cluster.unusedKey()
        let poller = try Poller(batch: 1024)
        var connections: [BenchConnection] = []
        for number in 0..<(watchers + Self.writers) {
            let connection = try cluster.connect(number)
            if number < watchers { try cluster.api.watch([key], on: connection) }
            try poller.add(connection.descriptor, token: UInt64(number), for: .read)
            connections.append(connection)
        }
        self.cluster = cluster
        self.watchers = watchers
        self.connections = connections
        self.poller = poller
        put = cluster.api.put(key, cluster.data.values[0])
    }

    /// Writes for `duration`, and then waits until every watcher has every event.
    mutating func run(for duration: Instant.TimeAmount, _ interruption: Interruption) throws -> Sample {
        var buffer = [UInt8](repeating: 0, count: 256 << 10)
        var ready: [Poller.Ready] = []
        var idle = Array(connections[watchers...])
        var (puts, events) = (0, 0)
        let start = Clock.now()
        var isWriting: Bool { puts == 0 || Clock.now() < start + duration }
        while isWriting || events != puts * watchers || idle.count < Self.writers {
            try interruption.check()
            guard Clock.now() < start + duration + cluster.timeout else {
                throw CommandFailure(.unavailable, "\(events) of \(puts * watchers) events arrived in time")
            }
            while isWriting, puts - events / watchers < Self.maxLag, let writer = idle.popLast() {
                writer.enqueue(put)
                try Self.flush(writer)
                puts += 1
            }
            poller.wait(until: Clock.now() + .milliseconds(10), into: &ready)
            for event in ready {
                let connection = connections[Int(event.token)]
                let hasEnded = try connection.isComplete(connection.receive(using: &buffer))
                try Self.flush(connection)
                if event.token < watchers {
                    guard !hasEnded else { throw connection.failure("the server ended a watch") }
                    events += try cluster.api.takeEvents(from: connection)
                } else if hasEnded {
                    idle.append(connection)
                }
            }
        }
        return Sample(operations: events, elapsed: Clock.now() - start)
    }

    /// One put always fits in the socket's buffer.
    private static func flush(_ connection: BenchConnection) throws {
        guard case .transferred = connection.flush() else { throw connection.failure("cannot send") }
    }
}
