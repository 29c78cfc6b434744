/// Statistics of one or more runs.
public struct Statistics: Sendable {
    /// The number of runs.
    public package(set) var runs = 0
    /// Virtual time, in nanoseconds.
    public package(set) var virtualTime: Int64 = 0
    /// Events taken from the event queue.
    public package(set) var events: UInt64 = 0
    /// Steps emitted to observers.
    public internal(set) var steps: UInt64 = 0
    /// Event loop iterations.
    public package(set) var turns = 0
    /// Requests between nodes.
    public internal(set) var peerRequests = 0
    /// Bytes of requests and responses between nodes.
    public package(set) var bytes = 0
    /// Client operations.
    public package(set) var operations = 0
    /// Operations that returned a result from the store.
    public package(set) var completed = 0
    /// Operations that were definitely rejected.
    public package(set) var rejected = 0
    /// Operations with an unknown outcome.
    public package(set) var unknown = 0
    /// Elections won.
    public internal(set) var elections = 0
    /// Checkpoints written.
    public internal(set) var checkpoints = 0
    /// Snapshots installed by followers.
    public internal(set) var installs = 0
    /// Starts that failed because of the contents of the disk.
    public internal(set) var failedStarts = 0
    /// Disks that the simulated operator replaced because they had lost data, and neither the node nor a
    /// reachable peer could detect it.
    public internal(set) var silentLosses = 0
    /// Nodes that regained their vote after losing data.
    public internal(set) var rejoined = 0
    /// The number of faults of each kind, sorted by name.
    public internal(set) var faults: [(kind: String, count: Int)] = []

    /// Creates empty statistics.
    public init() {}

    package mutating func count(_ kind: String) {
        if let index = faults.firstIndex(where: { $0.kind == kind }) {
            faults[index].count += 1
        } else {
            faults.append((kind, 1))
            faults.sort { $0.kind < $1.kind }
        }
    }

    /// Key paths to all `Int` counters, in the order in which ``text`` lists them.
    private static var fields: [WritableKeyPath<Statistics, Int>] {
        [
            \.runs, \.turns, \.peerRequests, \.bytes, \.operations, \.completed, \.rejected, \.unknown,
            \.elections,
            \.checkpoints, \.installs, \.failedStarts, \.silentLosses,
            \.rejoined,
        ]
    }

    /// The statistics as one line, for passing between processes.
    public var text: String {
        var parts = ["\(virtualTime)", "\(events)", "\(steps)"]
        parts += Self.fields.map { "\(self[keyPath: $0])" }
        return parts.joined(separator: ",") + "|"
            + faults.map { "\($0.kind):\($0.count)" }.joined(separator: ";")
    }

    /// Parses ``text``. Returns nil if the line is malformed.
    public init?(text: String) {
        let halves = text.split(separator: "|", omittingEmptySubsequences: false)
        guard halves.count == 2 else { return nil }
        let numbers = halves[0].split(separator: ",").map { Int64($0) }
        let fields = Self.fields
        guard numbers.count == fields.count + 3, let time = numbers[0], let events = numbers[1],
            let steps = numbers[2], events >= 0, steps >= 0
        else { return nil }
        (virtualTime, self.events, self.steps) = (time, UInt64(events), UInt64(steps))
        for (field, number) in zip(fields, numbers.dropFirst(3)) {
            guard let number else { return nil }
            self[keyPath: field] = Int(number)
        }
        for part in halves[1].split(separator: ";") {
            let pair = part.split(separator: ":")
            guard pair.count == 2, let count = Int(pair[1]) else { return nil }
            faults.append((String(pair[0]), count))
        }
    }

    /// Adds the statistics of other runs.
    public mutating func add(_ other: Statistics) {
        virtualTime += other.virtualTime
        events += other.events
        steps += other.steps
        for field in Self.fields { self[keyPath: field] += other[keyPath: field] }
        for (kind, number) in other.faults {
            if let index = faults.firstIndex(where: { $0.kind == kind }) {
                faults[index].count += number
            } else {
                faults.append((kind, number))
            }
        }
        faults.sort { $0.kind < $1.kind }
    }
}
