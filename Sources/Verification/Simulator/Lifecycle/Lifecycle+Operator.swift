// The operator's actions and mistakes, and the faults between them.

import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension LifecycleSimulation {
    func operate(steps: Int) {
        guard steps > 0 else { return heal() }
        after(random.logUniform(.milliseconds(300), .seconds(4))) { self.operate(steps: steps - 1) }
        if backups.isEmpty || random.happens(300_000) { takeBackup() }
        if random.happens(300_000) { injectFault() }
        // Skip operator actions while any data directory lacks a history ID (the cluster's random identity).
        // Such a directory looks like one from an older release, so any cluster would accept it.
        guard !machines.contains(where: \.directory.isAnonymous) else { return }
        let machine = random.pick(machines.filter(\.isInUse))
        switch random.below(16) {
        case 0...2: if let spare = machines.first(where: { !$0.isInUse }) { start(spare) }
        case 3: replace(machine)
        case 4...5:
            record(.lostDisk, machine)
            moveDirectoryAside(machine)
            start(machine, after: drawDowntime())
        case 6...7: bootstrapAgain()
        case 8...11:
            guard !backups.isEmpty else { return }
            restoreCluster(from: random.coinFlip() ? backups.count - 1 : random.below(backups.count))
        case 12...13: putBackOldDirectory(machine)
        default:
            for process in processes where !process.isServing { applyRemedy(process.machine) }
        }
    }

    private func drawDowntime() -> Instant.TimeAmount { random.logUniform(.milliseconds(50), .seconds(4)) }

    private func injectFault() {
        if random.coinFlip(), !processes.isEmpty { return crash(random.pick(processes).machine) }
        let partition = random.number(in: 1...30)
        network.partition = partition
        record(.partition)
        after(drawDowntime()) { if self.network.partition == partition { self.network.partition = 0 } }
    }

    private func crash(_ machine: SimulatedMachine) {
        record(.crash, machine)
        stop(machine)
        start(machine, after: drawDowntime())
    }

    func moveDirectoryAside(_ machine: SimulatedMachine) {
        stop(machine)
        if machine.directory.stamp.id != nil { machine.oldDirectories.append(machine.directory) }
        machine.directory = SimulatedDataDirectory(seed: random.next())
    }

    /// Simulates the operator following the repair advice that a node prints when it is out of service or was
    /// removed.
    func applyRemedy(_ machine: SimulatedMachine) {
        record(.remedy, machine)
        moveDirectoryAside(machine)
        start(machine)
    }

    /// Replaces a member with a new one, on a spare machine or under the same name.
    private func replace(_ old: SimulatedMachine) {
        let new = random.coinFlip() ? old : machines.first { !$0.isInUse } ?? old
        moveDirectoryAside(old)
        old.isInUse = false
        new.replaces = old.name
        start(new, after: drawDowntime())
    }

    /// Wipes the disks of all founders (the initial members) while the nodes that joined later are down.
    private func bootstrapAgain() {
        let survivors = machines.dropFirst(founders.count).filter { $0.directory.owner != nil }
        if !survivors.isEmpty {
            record(founders.count == 1 ? .firstNodeBootstrapsAgain : .foundersBootstrapAgain)
        }
        for machine in survivors {
            stop(machine)
            start(machine, after: random.duration(.milliseconds(100), .seconds(3)))
        }
        for machine in founders {
            moveDirectoryAside(machine)
            start(machine, after: random.duration(.zero, .milliseconds(100)))
        }
    }

    private func putBackOldDirectory(_ machine: SimulatedMachine) {
        // Only swap in a directory from a cluster with a different history ID (random identity). If the
        // current directory has no ID yet, both may belong to the same cluster, and the swap would lose votes
        // or acknowledged entries.
        guard let current = machine.directory.stamp.id,
            let old = machine.oldDirectories.last(where: { $0.stamp.id != current })
        else { return }
        record(.oldDirectoryPutBack, machine)
        moveDirectoryAside(machine)
        machine.oldDirectories.removeAll { $0.stamp.id == old.stamp.id }
        machine.directory = old
        start(machine, after: drawDowntime())
    }

    // MARK: Backups

    private func takeBackup() {
        let sources = processes.filter { $0.isServing && $0.stamp.id != nil }
        guard !sources.isEmpty else { return }
        let source = random.pick(sources)
        record(.backup, source.machine)
        backups.append(LifecycleBackup(keyspace: source.node.replica.keyspace))
    }

    private func restoreCluster(from chosen: Int) {
        record(.restore)
        if backups[chosen].wasRestored { record(.restoreOfSameBackup) }
        if backups[chosen].keyspace.history.origin != nil { record(.restoreOfRestoredCluster) }
        if random.happens(60_000) { setWrongClock() }
        let exception = founders.count > 1 && random.happens(700_000) ? random.pick(founders) : nil
        for machine in machines where machine !== exception {
            if machine.index < founders.count {
                restoreMember(machine, from: chosen)
            } else if machine.isInUse, random.coinFlip() {
                moveDirectoryAside(machine)
                start(machine, after: .seconds(1) + drawDowntime())
            } else if machine.isInUse {
                keepOldNode(machine)
            }
        }
        if let exception { mishandle(exception, inRestoreOf: chosen) }
        interruptedRestore = random.happens(300_000) ? chosen : nil
    }

    /// Called when a node has written the log entry that assigns a restored cluster its new history ID
    /// (random identity). In some runs, crashes the node before it learns that the entry is committed, and
    /// may then repeat the restore on the other initial members.
    func interruptRestore(at process: NodeProcess) {
        guard !isHealed, let backup = interruptedRestore else { return }
        interruptedRestore = nil
        after(.microseconds(1), in: process) {
            self.record(.interruptedRestore, process.machine)
            self.crash(process.machine)
            guard self.random.coinFlip() else { return }
            for machine in self.founders where machine !== process.machine {
                self.restoreMember(machine, from: backup)
            }
        }
    }

    /// Simulates an operator mistake during a restore: one initial member is skipped, gets a different
    /// backup, or is restored late.
    private func mishandle(_ machine: SimulatedMachine, inRestoreOf backup: Int) {
        switch random.below(3) {
        case 0: keepOldNode(machine)
        case 1 where backups.count > 1:
            record(.restoreFromDifferentBackups, machine)
            restoreMember(machine, from: (backup + 1 + random.below(backups.count - 1)) % backups.count)
        default:
            record(.lateRestore, machine)
            restoreMember(machine, from: backup)
            start(machine, after: random.duration(.seconds(1), .seconds(5)))
        }
    }

    private func keepOldNode(_ machine: SimulatedMachine) {
        record(.restoreBesideOldNode, machine)
        guard random.coinFlip() else { return }
        stop(machine)
        start(machine, after: drawDowntime())
    }

    /// Runs `parley restore` on one of the initial members, and starts it.
    func restoreMember(_ machine: SimulatedMachine, from backup: Int) {
        moveDirectoryAside(machine)
        backups[backup].wasRestored = true
        var keyspace = backups[backup].keyspace
        keyspace.beginNewHistory()
        ledger.recordRestore(of: backups[backup].keyspace.history, as: keyspace.history)
        trace(
            "\(machine.name) is restored from backup \(backup) and begins cluster history \(keyspace.history)"
        )
        writeState(
            machine, as: founderIDs[machine.index], with: keyspace, Configuration(voters: founderIDs),
            hasVote: true)
        machine.replaces = nil
        start(machine, after: random.logUniform(.milliseconds(10), .milliseconds(500)))
    }

    private func setWrongClock() {
        record(.restoreWithWrongClock)
        let year: Int64 = 365 * 86_400_000
        clockError = random.pick([-3_600_000, -2 * year, 10 * year, 140 * year, 200 * year])
        ledger.hadWrongClock = true
    }
}
