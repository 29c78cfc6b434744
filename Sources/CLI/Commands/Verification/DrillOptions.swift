package import ArgumentParser
package import CLISupport
import Primitives

/// The options of `parley drill`.
package struct DrillOptions: ParsableArguments {
    package static let configuration = CommandConfiguration(
        commandName: "drill",
        abstract: "Inject a fault and measure how long the cluster is unavailable.",
        discussion: """
              parley drill leader-loss
              parley drill partition --for 10s

            \(DrillKind.allCases.map { "\($0.rawValue): \($0.summary)." }.joined(separator: "\n"))

            During the drill, clients write and read through every node. The drill prints the longest time \
            without a response for each node, and verifies the history as `parley check` does. The nodes \
            must have been started with --enable-faults. A drill removes its faults, even after Ctrl-C, \
            and takes 5 seconds longer than the fault.

            Exit codes: 0 linearizable, 1 violation (the evidence is printed), 2 invalid usage, 5 no \
            verdict: the cluster does not accept faults, is unhealthy, or did not recover.
            """)

    @Argument(help: "The fault to inject.") package var drill: DrillKind
    @Option(help: ArgumentHelp("How long the fault lasts, from 1s to 60s.", valueName: "time"))
    package var `for` = DurationArgument(.seconds(5))
    @Option(
        help: ArgumentHelp(
            "The URLs of one or more nodes; the other nodes are discovered through them. Environment: "
                + "PARLEY_ENDPOINTS. (default: http://127.0.0.1:7071)", valueName: "url,…"))
    package var endpoints: String?
    @Option(
        help: ArgumentHelp(
            """
            The file in which to record all client operations. (default: none, unless it is needed as \
            evidence)
            """,
            valueName: "path"))
    package var out: String?
    @Flag(help: "Print the result as one JSON object, and progress on standard error.")
    package var json = false

    package func validate() throws {
        guard (.seconds(1)...(.seconds(60))).contains(`for`.span) else {
            throw ValidationError("--for must be from 1s to 60s")
        }
    }

    package init() {}
}

/// The fault that a drill injects.
package enum DrillKind: String, CaseIterable, ExpressibleByArgument, Sendable {
    case leaderLoss = "leader-loss"
    case followerLoss = "follower-loss"
    case partition
    case oneWay = "one-way"
    case slowLinks = "slow-links"
    case lossyLinks = "lossy-links"
    case slowDisk = "slow-disk"
    case handOver = "hand-over"
    case overload

    /// A description for help texts and reports.
    package var summary: String {
        switch self {
        case .leaderLoss: "the leader is paused, which looks like a crash to the other nodes"
        case .followerLoss: "a follower is paused"
        case .partition: "the leader and the largest possible minority are partitioned from the rest"
        case .oneWay: "one node stops receiving from the leader, but can still send to all nodes"
        case .slowLinks: "every message between nodes is delayed by 50 ms"
        case .lossyLinks: "30% of the messages between nodes are dropped"
        case .slowDisk: "each disk write of the leader is delayed by 300 ms"
        case .overload: "hundreds of connections flood the leader with expensive lists"
        case .handOver: "leadership is transferred to another node, as before an upgrade"
        }
    }
}
