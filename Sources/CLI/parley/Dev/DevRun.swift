// The event loop of `parley dev`: waits for signals, node output and timers, and prints notable events.

import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// A running local cluster.
struct DevRun: ~Copyable {
    private enum Phase: Equatable {
        /// Waiting for a leader.
        case starting
        case running
        /// Waiting for all nodes to exit.
        case stopping
    }

    private static let signalToken: UInt64 = 0
    /// How long nodes may take to stop before they are killed.
    private static let shutdownTimeout = Instant.TimeAmount.seconds(15)

    private let plan: DevPlan
    private let restarts: Bool
    private let signals: SignalSource
    private var poller: Poller
    private var nodes: [DevNode] = []
    private var client: ClusterClient<CurlTransport>
    private var phase = Phase.starting
    /// The deadline of the current phase.
    private var phaseDeadline: Instant
    private var nextLeaderCheck = Instant.zero
    private var shownLeader = ""
    private var failure: CommandFailure?

    /// Creates the cluster's state without starting any node. `signals` delivers the signals that stop the
    /// cluster.
    init(plan: DevPlan, restarts: Bool, signals: consuming SignalSource, poller: consuming Poller) {
        self.plan = plan
        self.restarts = restarts
        self.signals = signals
        self.poller = poller
        phaseDeadline = Clock.now() + .seconds(30)
        client = ClusterClient(
            endpoints: plan.nodes.compactMap { Endpoint($0.url) }, timeout: .milliseconds(600),
            transport: CurlTransport())
    }

    private mutating func startAll() throws(SystemError) {
        try poller.add(signals.descriptor, token: DevRun.signalToken, for: .read)
        for node in plan.nodes {
            nodes.append(try DevNode(node, logTo: "\(plan.directory)/\(node.name).log"))
        }
        for index in nodes.indices { try start(index) }
    }

    /// Starts all nodes and runs until a signal arrives or the cluster fails.
    mutating func run() throws(CommandFailure) {
        Terminal.printStatus("starting \(formatCount(plan.nodes.count, "node")), data in \(plan.directory)")
        do throws(SystemError) {
            try startAll()
        } catch {
            // No cleanup is needed: the nodes that did start stop by themselves when this process exits.
            throw CommandFailure(.failure, "cannot start the nodes: \(error)")
        }
        var ready: [Poller.Ready] = []
        while phase != .stopping || nodes.contains(where: \.isAlive) {
            poller.wait(until: deadline, into: &ready)
            for event in ready {
                if event.token == DevRun.signalToken { handleSignals() } else { read(Int(event.token) - 1) }
            }
            for index in nodes.indices { reap(index) }
            let now = Clock.now()
            if phase == .starting { checkForLeader(at: now) }
            if phase == .running { restart(at: now) }
            if phase == .stopping && now >= phaseDeadline {
                for node in nodes { node.child?.signal(SIGKILL) }
            }
        }
        if let failure { throw failure }
        Terminal.printStatus("stopped; the data is kept in \(plan.directory)")
    }

    private var deadline: Instant {
        let now = Clock.now()
        if nodes.contains(where: \.isExiting) { return now + .milliseconds(10) }
        switch phase {
        case .starting: return nextLeaderCheck
        case .running: return nodes.compactMap(\.restartAt).min() ?? .never
        case .stopping: return phaseDeadline
        }
    }

    // MARK: Nodes

    private mutating func start(_ index: Int) throws(SystemError) {
        let child = try ChildProcess(arguments: plan.arguments(of: nodes[index].plan))
        nodes[index].started(child)
        try poller.add(child.output, token: UInt64(index + 1), for: .read)
    }

    private mutating func read(_ index: Int) {
        let (lines, ended) = nodes[index].readLines()
        for line in lines { show(line, from: nodes[index].plan.name) }
        if ended, let child = nodes[index].child { poller.remove(child.output) }
    }

    private mutating func reap(_ index: Int) {
        guard let child = nodes[index].child, let termination = child.reap() else { return }
        read(index)
        poller.remove(child.output)
        nodes[index].ended()
        let node = nodes[index].plan
        switch phase {
        case .stopping: break
        case .starting:
            let reason =
                nodes[index].lastPlainLine.map { ": \($0)" } ?? "; see \(plan.directory)/\(node.name).log"
            stop(because: CommandFailure(.failure, "\(node.name) \(termination.description)\(reason)"))
        case .running:
            printEvent("\(node.name) (process \(child.pid)) \(termination.description)")
            if restarts {
                nodes[index].restartAt = Clock.now() + .seconds(1)
            } else if nodes.contains(where: \.isAlive) {
                printEvent("start it again with: " + plan.startCommand(of: node))
            } else {
                stop(
                    because: CommandFailure(
                        .failure, "all nodes have exited; their logs are \(plan.directory)/n*.log"))
            }
        }
    }

    private mutating func restart(at now: Instant) {
        for index in nodes.indices {
            guard let time = nodes[index].restartAt, now >= time else { continue }
            nodes[index].restartAt = nil
            do throws(SystemError) {
                try start(index)
                printEvent(
                    "\(nodes[index].plan.name) was restarted (process \(nodes[index].child?.pid ?? 0))")
            } catch {
                printEvent("cannot restart \(nodes[index].plan.name): \(error)")
            }
        }
    }

    // MARK: Stopping

    private mutating func handleSignals() {
        while signals.next() != nil {
            if phase == .stopping {
                for node in nodes { node.child?.signal(SIGKILL) }
            } else {
                Terminal.printStatus("stopping; press Ctrl-C again to kill the nodes")
                stop(because: nil)
            }
        }
    }

    private mutating func stop(because failure: CommandFailure?) {
        self.failure = failure
        phase = .stopping
        phaseDeadline = Clock.now() + DevRun.shutdownTimeout
        for node in nodes { node.child?.signal(SIGTERM) }
    }

    // MARK: Output

    /// Checks whether the cluster has elected a leader yet.
    private mutating func checkForLeader(at now: Instant) {
        guard now >= nextLeaderCheck else { return }
        nextLeaderCheck = now + .milliseconds(100)
        if let leader = try? client.leader() {
            phase = .running
            shownLeader = "\(leader.name) \(leader.term)"
            Terminal.printStatus(
                DevText.welcome(plan, leader: leader.name, pids: nodes.map { $0.child?.pid ?? 0 }))
        } else if now >= phaseDeadline {
            phaseDeadline = .never
            printEvent("no leader after 30 s; see \(plan.directory)/n*.log")
        }
    }

    private mutating func show(_ line: LogLine, from name: String) {
        guard phase != .starting || line.isWarningOrError && line.level != nil else { return }
        switch line.event {
        case "leader":
            // Ignore a leader event without a leader. The node logs the loss of its leader separately, with
            // the reason.
            guard let winner = line.leader else { return }
            let leader = "\(winner) \(line.term ?? 0)"
            guard leader != shownLeader else { return }
            shownLeader = leader
            Terminal.printStatus("\(line.timeOfDay)  \(winner) leads in term \(line.term ?? 0)")
        case "transition", "listening", "stopping", "warning":
            Terminal.printStatus("\(line.timeOfDay)  \(name): \(line.message)")
        default:
            if line.isWarningOrError { Terminal.printStatus("\(line.timeOfDay)  \(name): \(line.message)") }
        }
    }

    /// Prints a timestamped message from `parley dev` itself, among the nodes' log lines.
    private func printEvent(_ text: String) {
        let time = Clock.wallTime().rfc3339.dropFirst(11).dropLast(1)
        Terminal.printStatus("\(time)  \(text)")
    }
}
