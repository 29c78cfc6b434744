// The simulated log thread. It dequeues all pending commands as a batch, and reports when the disk has
// completed them.
//
// A batch takes some simulated time, and its disk operations all happen at either the start or the end of
// that time. If the process crashes before a batch has been executed, a part of the batch is executed first.

import Consensus
import DiskSimulator
import Primitives
import Replication
import WAL

extension Simulation {
    /// Starts the log thread's next batch of commands, if any are queued.
    func wakeLog(_ node: SimulatedNode) {
        guard let log = node.log, log.state == .idle, node.state == .running else { return }
        if time >= log.wakeAt { log.wakeAt = .max }
        guard time >= node.diskStallsUntil else {
            return scheduleLogWake(node, log, at: node.diskStallsUntil)
        }
        if log.inbox.isEmpty {
            let wake = log.manager.deadline
            guard let moment = node.clock.time(of: wake) else { return }
            guard moment <= time else { return scheduleLogWake(node, log, at: moment) }
        }
        swap(&log.running, &log.inbox)
        log.state = .running
        log.began = time
        guard node.random.coinFlip() else { return runLogCommands(node) }
        let latency = node.disk.latency
        let wait = node.random.duration(.zero, latency.sync * latency.factor)
        queue.add(
            .log(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: time + wait.nanoseconds)
    }

    private func scheduleLogWake(_ node: SimulatedNode, _ log: LogThread, at moment: Int64) {
        guard moment < log.wakeAt else { return }
        log.wakeAt = max(moment, time)
        queue.add(.logWake(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: log.wakeAt)
    }

    func runLogCommands(_ node: SimulatedNode) {
        guard let log = node.log, log.state == .running else { return }
        guard time >= node.diskStallsUntil else {
            return queue.add(
                .log(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: node.diskStallsUntil)
        }
        write(node, log)
        log.isFinishing = false
        scheduleReports(node, log, waited: max(0, time - log.began))
    }

    private func write(_ node: SimulatedNode, _ log: LogThread) {
        do throws(WALError) {
            _ = try log.manager.write(log.running, at: node.clock.now(time), into: &log.reports)
        } catch {
            log.failure = "\(error)"
        }
    }

    /// Schedules the log manager's reports for when the disk latency has elapsed.
    private func scheduleReports(_ node: SimulatedNode, _ log: LogThread, waited: Int64) {
        if node.disk.isDead { return terminate(node, node.diskCrashCause) }
        let span = node.disk.takeConsumed().nanoseconds
        hash.add(log.reports.count << 32 ^ Int(truncatingIfNeeded: span))
        recordDurable(node, log)
        if isObserved, !log.reports.isEmpty || !log.running.isEmpty {
            emit(
                .logTurn(
                    LogTurn(
                        node: node.index, incarnation: node.incarnation, commands: log.running,
                        reports: log.reports)))
        }
        log.running.removeAll(keepingCapacity: true)
        log.state = .done
        queue.add(
            .logDone(node: Int32(node.index), incarnation: Int32(node.incarnation)),
            at: time + max(0, span - waited))
    }

    /// Records the state that is reported to the process as durable.
    private func recordDurable(_ node: SimulatedNode, _ log: LogThread) {
        for report in log.reports {
            guard case .persisted(let sequence, _) = report else { continue }
            log.unacknowledged += log.running.compactMap {
                if case .persist(let persist) = $0 { persist } else { nil }
            }
            for persist in log.unacknowledged where persist.sequence <= sequence {
                node.acknowledged.add(persist)
            }
            log.unacknowledged.removeAll()
            return
        }
        // The disk is full. Remember these log writes, because they are acknowledged later, once there is
        // space.
        for case .persist(let persist) in log.running { log.unacknowledged.append(persist) }
    }

    func finishLog(_ node: SimulatedNode) {
        guard let log = node.log, log.state == .done else { return }
        guard time >= node.diskStallsUntil else {
            return queue.add(
                .logDone(node: Int32(node.index), incarnation: Int32(node.incarnation)),
                at: node.diskStallsUntil)
        }
        if let failure = log.failure {
            // The thread has ended; notify the event loop.
            return deliver(.fatal(failure), to: node)
        }
        for report in log.reports { node.inbox.append(.event(.log(report))) }
        let hasReports = !log.reports.isEmpty
        log.reports.removeAll(keepingCapacity: true)
        if log.isFinishing {
            log.state = .idle
        } else {
            log.isFinishing = true
            finish(node, log)
        }
        guard node.isAlive else { return }
        if hasReports { turn(node) }
        if log.state == .idle { wakeLog(node) }
    }

    /// Runs the log manager's follow-up work after a batch of commands has been written.
    private func finish(_ node: SimulatedNode, _ log: LogThread) {
        do throws(WALError) {
            _ = try log.manager.finish(at: node.clock.now(time), into: &log.reports)
        } catch {
            log.failure = "\(error)"
        }
        if node.disk.isDead { return terminate(node, node.diskCrashCause) }
        let span = node.disk.takeConsumed().nanoseconds
        if span == 0 && log.reports.isEmpty && log.failure == nil {
            log.state = .idle
            return
        }
        if isObserved, !log.reports.isEmpty {
            emit(
                .logTurn(
                    LogTurn(
                        node: node.index, incarnation: node.incarnation, commands: [], reports: log.reports)))
        }
        queue.add(.logDone(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: time + span)
    }

    /// Partially executes the log thread's pending batch when the process crashes.
    func interruptLog(_ node: SimulatedNode) {
        guard let log = node.log, log.state == .running, !node.disk.isDead, log.failure == nil else { return }
        node.disk.die(after: node.random.logUniform(1...16) - 1)
        write(node, log)
    }
}
