extension ModelChecker {
    /// A named preset of bounds.
    public struct Scope: Sendable {
        /// The preset's name.
        public var name: String
        /// A description of the behavior that the preset explores.
        public var summary: String
        /// The bounds.
        public var bounds: Bounds
    }

    /// The predefined bounds, which complement each other. The first allows every event in any order, so its
    /// state space is huge and the search stays shallow. The others restrict message order and faults, so
    /// that the search finishes or gets through several elections.
    public static let scopes: [Scope] = [
        scope(
            "all",
            "Many kinds of event and fault combined, with messages in any order, starting from a new cluster."
        ) { _ in },
        scope("elections", "Elections without entries, with messages in any order; exhaustive.") { bounds in
            bounds.terms = 2
            bounds.entries = 0
            bounds.timeouts = 2
            bounds.heartbeats = 0
            bounds.reads = 0
            bounds.duplicates = 1
        },
        scope(
            "turns",
            "Nodes that handle several events before flushing their output, with messages in any order."
        ) { bounds in
            bounds.terms = 2
            bounds.entries = 1
            bounds.timeouts = 2
            bounds.heartbeats = 0
            bounds.reads = 0
            bounds.crashes = 0
            bounds.duplicates = 0
            bounds.slowPersists = 0
            bounds.sharedTurns = 1
        },
        ordered("one-fault", "Three elections and two entries, with any one fault.", faults: 1) {
            $0.start = .fresh
            $0.timeouts = 3
        },
        ordered("two-faults", "A second election, with any two faults.", faults: 2) {
            $0.terms = 2
            $0.timeouts = 1
            $0.entries = 1
            $0.heartbeats = 0
            $0.sharedTurns = 0
        },
        scope("links", "Messages in order on each link, and in any order across links.") { bounds in
            bounds.order = .link
            bounds.start = .led
            bounds.terms = 2
            bounds.entries = 1
            bounds.timeouts = 1
            bounds.heartbeats = 0
            bounds.reads = 1
            bounds.delays = 1
            bounds.haste = 1
            bounds.partitions = 1
            bounds.faults = 1
        },
        scope("partitions", "Partitioned nodes, and late detection of the partition.") { bounds in
            restrict(&bounds)
            bounds.entries = 2
            bounds.timeouts = 2
            bounds.heartbeats = 1
            bounds.partitions = 2
            bounds.shortened = 1
            bounds.unreachables = 1
            bounds.faults = 3
        },
        scope("disks", "Slow disks, with crashes that lose what was not durable.") { bounds in
            restrict(&bounds)
            bounds.terms = 2
            bounds.timeouts = 1
            bounds.slowPersists = 2
            bounds.crashes = 1
            bounds.duplicates = 1
            bounds.faults = 4
        },
        scope("reads", "Linearizable reads on leaders and followers during elections.") { bounds in
            restrict(&bounds)
            bounds.terms = 2
            bounds.timeouts = 1
            bounds.heartbeats = 1
            bounds.reads = 1
            bounds.delays = 2
            bounds.partitions = 1
            bounds.haste = 1
            bounds.faults = 2
        },
        scope("tokens", "Read requests that outlive a crash.") { bounds in
            restrict(&bounds)
            bounds.terms = 1
            bounds.timeouts = 0
            bounds.reads = 2
            bounds.crashes = 1
            bounds.delays = 2
            bounds.haste = 1
            bounds.partitions = 1
            bounds.faults = 4
        },
        scope("checkpoints", "Followers that need a checkpoint from the leader to catch up.") { bounds in
            restrict(&bounds)
            bounds.terms = 2
            bounds.timeouts = 1
            bounds.entries = 3
            bounds.heartbeats = 1
            bounds.checkpoints = 1
            bounds.partitions = 1
            bounds.unreachables = 1
            bounds.faults = 2
        },
        scope("transfers", "Leadership transfers.") { bounds in
            restrict(&bounds)
            bounds.timeouts = 1
            bounds.heartbeats = 1
            bounds.transfers = 2
            bounds.crashes = 1
            bounds.delays = 1
            bounds.haste = 1
            bounds.partitions = 1
            bounds.faults = 2
        },
        scope("two-nodes", "Two nodes, of which both must agree.") { bounds in
            bounds.nodes = 2
            bounds.terms = 2
            bounds.entries = 1
            bounds.timeouts = 2
        },
        scope("four-nodes", "Four nodes, of which three must agree.") { bounds in
            restrict(&bounds)
            bounds.nodes = 4
            bounds.terms = 2
            bounds.timeouts = 1
            bounds.delays = 2
            bounds.partitions = 2
            bounds.faults = 2
        },
        scope("five-nodes", "Five nodes, of which two are cut off with the leader.") { bounds in
            restrict(&bounds)
            bounds.nodes = 5
            bounds.terms = 2
            bounds.timeouts = 1
            bounds.reads = 1
            bounds.partitions = 2
            bounds.faults = 2
        },
    ]

    private static func scope(_ name: String, _ summary: String, _ change: (inout Bounds) -> Void) -> Scope {
        var bounds = Bounds()
        change(&bounds)
        return Scope(name: name, summary: summary, bounds: bounds)
    }

    /// Creates a preset that allows every kind of fault, up to a total of `faults`.
    private static func ordered(
        _ name: String, _ summary: String, faults: Int, _ change: (inout Bounds) -> Void
    ) -> Scope {
        scope(name, summary) { bounds in
            bounds.order = .whole
            bounds.start = .led
            bounds.entries = 2
            bounds.faults = faults
            bounds.crashes = faults
            bounds.duplicates = faults
            bounds.delays = faults
            bounds.shortened = faults
            bounds.partitions = faults
            bounds.haste = faults
            bounds.slowPersists = faults
            bounds.sharedTurns = faults
            bounds.unreachables = faults
            change(&bounds)
        }
    }

    /// Sets a minimal baseline: an elected leader, in-order messages, and no faults.
    private static func restrict(_ bounds: inout Bounds) {
        bounds.order = .whole
        bounds.start = .led
        bounds.entries = 1
        bounds.heartbeats = 0
        bounds.reads = 0
        bounds.crashes = 0
        bounds.duplicates = 0
        bounds.haste = 0
        bounds.slowPersists = 0
    }
}
