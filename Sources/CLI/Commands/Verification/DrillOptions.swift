package import ArgumentParser
package import CLISupport
import Primitives

/// What `parley drill` takes.
package struct DrillOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "drill",
        abstract: "Disturb a cluster on purpose, and measure how long its clients were without it.",
        discussion: """
              parley drill leader-loss
              parley drill partition --for 10s

            \(DrillKind.allCases.map { "\($0.rawValue): \($0.words)." }.joined(separator: "\n"))

            Clients write and read through every node meanwhile. The longest time in which none of \
            them had an answer is what the drill prints, for each node, and `parley check` judges all \
            that they were told. The nodes must have been started with --enable-faults. A drill ends \
            what it did, also after Ctrl-C, and takes 5 seconds longer than the disturbance.

            Exit codes: 0 linearizable, 1 violation (the evidence is printed), 2 wrong usage, 5 no \
            verdict: the cluster takes no faults, is not well, or did not recover.
            """)

    @Argument(help: "What happens.") package var drill: DrillKind
    @Option(help: ArgumentHelp("How long the disturbance lasts, from 1s to 60s.", valueName: "time"))
    package var `for` = TimeSpan(.seconds(5))
    @Option(
        help: ArgumentHelp(
            "Any of the nodes; the others are found through them. Environment: PARLEY_ENDPOINTS. "
                + "(default: http://127.0.0.1:7071)", valueName: "url,…"))
    package var endpoints: String?
    @Option(
        help: ArgumentHelp(
            "Where to write what the clients saw. (default: nowhere, unless it is evidence)",
            valueName: "path"))
    package var out: String?
    @Flag(help: "Print the result as one JSON object; how it goes is told on standard error.")
    package var json = false

    package func validate() throws {
        guard (.seconds(1)...(.seconds(60))).contains(`for`.span) else {
            throw ValidationError("--for must be from 1s to 60s")
        }
    }

    package init() {}
}

/// What a drill does to a cluster.
package enum DrillKind: String, CaseIterable, ExpressibleByArgument, Sendable {
    case leaderLoss = "leader-loss"
    case followerLoss = "follower-loss"
    case partition
    case oneWay = "one-way"
    case slowLinks = "slow-links"
    case lossyLinks = "lossy-links"
    case slowDisk = "slow-disk"
    case handOver = "hand-over"

    /// In words, for people.
    package var words: String {
        switch self {
        case .leaderLoss: "the leader stands still, which to all others looks like a crash"
        case .followerLoss: "another node stands still"
        case .partition: "the leader and as many others as make no majority are cut off from the rest"
        case .oneWay: "a node does not hear the leader any more, but is heard by all"
        case .slowLinks: "every message between nodes takes 50 ms longer"
        case .lossyLinks: "three of ten messages between nodes are lost"
        case .slowDisk: "whatever the leader writes to its disk takes 300 ms longer"
        case .handOver: "leadership is handed to another node, as before an upgrade"
        }
    }
}
