import NodeCore
import Primitives
import Store

/// Replaces the disks of one group's machines in turn, each as soon as the previous machine is ready, and
/// checks the invariant P6.
final class RollingReplacement {
    private static let pollInterval: Instant.TimeAmount = .milliseconds(20)
    private static let readyTimeout: Instant.TimeAmount = .seconds(60)
    private static let maxLag: Instant.TimeAmount = .seconds(2)

    private unowned let simulation: PlacementSimulation
    private let completion: () -> Void
    private var remaining: [SimulatedHost]

    init(_ simulation: PlacementSimulation, then completion: @escaping () -> Void) {
        self.simulation = simulation
        self.completion = completion
        remaining = simulation.latest.namespaces.first?.replicas.map { simulation.host($0.node) } ?? []
    }

    func begin() {
        simulation.wait(until: stopViolation, then: replaceNext)
    }

    private func stopViolation() -> Violation? {
        guard let host = remaining.last else { return nil }
        return StopCheck.risks(ofStopping: host.id, groups: layouts(on: host), nodes: observations).first.map
        {
            Violation(invariant: "P6", details: "\($0.name) is healthy, but \(host.name) may not be stopped")
        }
    }

    private func replaceNext() {
        guard let host = remaining.popLast() else { return completion() }
        simulation.statistics.count("rollingReplacement")
        simulation.trace("\(host.name) gets a new disk")
        host.stop(losesPower: true)
        host.erase()
        host.start()
        poll(
            host, StartupReadiness(localID: host.id, at: simulation.now),
            until: simulation.now + Self.readyTimeout)
    }

    private func poll(_ host: SimulatedHost, _ previous: StartupReadiness, until deadline: Instant) {
        var readiness: StartupReadiness = previous
        let nodes: [NodeID: NodeObservation] = observations
        readiness.update(
            groups: layouts(on: host), nodes: nodes, callers: Set(nodes.keys), at: simulation.now)
        guard readiness.skippedGroups.isEmpty, simulation.now < deadline else {
            let names: [String] = (readiness.skippedGroups + readiness.pendingGroups).map(\.name)
            return simulation.fail(
                Violation(invariant: "P6", details: "\(host.name) does not rebuild \(names)"))
        }
        guard !readiness.isReady else { return replaceNext() }
        simulation.after(Self.pollInterval) { self.poll(host, readiness, until: deadline) }
    }

    private func layouts(on host: SimulatedHost) -> [GroupLayout] {
        simulation.latest.namespaces.map { GroupLayout($0) }.filter { $0.nodes.contains(host.id) }
    }

    private var observations: [NodeID: NodeObservation] {
        var nodes: [NodeID: NodeObservation] = [:]
        for host in simulation.hosts where host.isRunning {
            var report: ReplicaReport = ReplicaReport()
            report.isReady = true
            for slot in host.slots {
                guard let process = slot.machine.process else { continue }
                report.replicas.append(
                    ReplicaHealth(
                        group: slot.group, node: process.node, eligibility: process.voteEligibility,
                        maxLag: Self.maxLag, at: simulation.now))
            }
            nodes[host.id] = .report(report)
        }
        return nodes
    }
}
