// The simulated checkpoint thread. It executes commands in small batches. A batch takes some simulated time,
// and its disk operations all happen at either the start or the end of that time.

import DiskSimulator
import Primitives
import Replication

extension Simulation {
    /// Starts the checkpoint thread's next batch of commands, if any are queued.
    func wakeCheckpoint(_ node: SimulatedNode) {
        guard let thread = node.checkpoints, thread.state == .idle, node.state == .running else { return }
        if time >= thread.wakeAt { thread.wakeAt = .max }
        if thread.inbox.isEmpty {
            guard let moment = node.clock.time(of: thread.manager.deadline) else { return }
            guard moment <= time else { return scheduleCheckpointWake(node, thread, at: moment) }
        }
        swap(&thread.running, &thread.inbox)
        thread.state = .running
        guard node.random.coinFlip() else { return runCheckpointCommands(node) }
        let latency = node.disk.latency
        let wait = node.random.duration(.zero, latency.sync * latency.factor)
        queue.add(
            .checkpoint(node: Int32(node.index), incarnation: Int32(node.incarnation)),
            at: time + wait.nanoseconds)
    }

    private func scheduleCheckpointWake(_ node: SimulatedNode, _ thread: CheckpointThread, at moment: Int64) {
        guard moment < thread.wakeAt else { return }
        thread.wakeAt = max(moment, time)
        queue.add(
            .checkpointWake(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: thread.wakeAt)
    }

    private func execute(_ node: SimulatedNode, _ thread: CheckpointThread) {
        let localTime = node.clock.now(time)
        if thread.manager.handle(thread.running, at: localTime, into: &thread.reports) {
            thread.manager.write(at: localTime, into: &thread.reports)
        }
    }

    func runCheckpointCommands(_ node: SimulatedNode) {
        guard let thread = node.checkpoints, thread.state == .running else { return }
        execute(node, thread)
        if node.disk.isDead { return terminate(node, node.diskCrashCause) }
        let span = node.disk.takeConsumed().nanoseconds
        hash.add(thread.reports.count << 32 ^ Int(truncatingIfNeeded: span))
        for report in thread.reports {
            switch report {
            case .written: statistics.checkpoints += 1
            case .snapshotLoaded: statistics.installs += 1
            case .failed, .part, .damaged, .snapshotStored, .snapshotFailed: break
            }
        }
        if isObserved, !thread.reports.isEmpty || !thread.running.isEmpty {
            emit(
                .checkpointTurn(
                    CheckpointTurn(
                        node: node.index, incarnation: node.incarnation, commands: thread.running,
                        reports: thread.reports)))
        }
        thread.running.removeAll(keepingCapacity: true)
        thread.state = .done
        queue.add(
            .checkpointDone(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: time + span)
    }

    func finishCheckpoint(_ node: SimulatedNode) {
        guard let thread = node.checkpoints, thread.state == .done else { return }
        for report in thread.reports { node.inbox.append(.event(.checkpoint(report))) }
        let hasReports = !thread.reports.isEmpty
        thread.reports.removeAll(keepingCapacity: true)
        thread.state = .idle
        if hasReports { turn(node) }
        wakeCheckpoint(node)
    }

    /// Partially executes the checkpoint thread's pending batch when the process crashes.
    func interruptCheckpoint(_ node: SimulatedNode) {
        guard let thread = node.checkpoints, thread.state == .running, !node.disk.isDead else { return }
        node.disk.die(after: node.random.logUniform(1...16) - 1)
        execute(node, thread)
    }
}
