// The event loop of a node, and its disk threads.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

extension ProcessSimulation {
    func deliver(_ event: NodeEvent, to process: NodeProcess) {
        process.node.step(event, at: now, wall: wall(process.machine))
        turn(process)
    }

    func turn(_ process: NodeProcess) {
        let wall = wall(process.machine)
        if !process.voteEligibility.isSettled { advanceVoteEligibility(process, wall) }
        observe(.turn, in: process)
        if process.node.deadline <= now { process.node.step(.timeout, at: now, wall: wall) }
        var effects: [NodeEffect] = []
        process.node.endTurn(at: now, wall: wall, into: &effects)
        statistics.turns += 1
        hash.add(now.nanoseconds ^ Int64(process.machine.index << 8 | effects.count))
        for effect in effects { perform(effect, process) }
        checkState(of: process)
        if process.node.outOfService != process.outOfService { recordServiceChange(of: process) }
        scheduleWake(process)
    }

    private func scheduleWake(_ process: NodeProcess) {
        var deadline = process.node.deadline
        if !process.voteEligibility.isSettled {
            deadline = min(deadline, process.voteEligibility.deadline(of: process.node))
        }
        let due = max(deadline, now + .microseconds(200))
        guard due < process.wakeAt else { return }
        process.wakeAt = due
        after(due - now, in: process) {
            guard process.wakeAt == due else { return }
            process.wakeAt = .never
            self.turn(process)
        }
    }

    private func advanceVoteEligibility(_ process: NodeProcess, _ wall: WallTime) {
        for (peer, number) in process.voteEligibility.dueQueries(at: now) {
            requestPeerState(peer, number, from: process)
        }
        let event = process.voteEligibility.progress(
            &process.node, at: now, wall: wall, directory: SimulatedDataDirectory.path,
            on: process.directory.disk)
        if event == .rejoined { observe(.voteRegained, in: process) }
    }

    private func perform(_ effect: NodeEffect, _ process: NodeProcess) {
        switch effect {
        case .log(let command):
            if case .persist(let persist) = command { recordEntries(of: persist, process) }
            if process.log.inbox.isEmpty {
                after(random.logUniform(.microseconds(200), .milliseconds(20)), in: process) {
                    self.writeLog(process)
                }
            }
            process.log.inbox.append(command)
        case .checkpoint(let command):
            if process.checkpoints.inbox.isEmpty {
                after(.milliseconds(5), in: process) { self.writeCheckpoints(process) }
            }
            process.checkpoints.inbox.append(command)
        case .post(let envelope): post(envelope, from: process)
        case .respond(let request, let envelope, _): respond(request, with: envelope, from: process)
        case .fetch(let id, let reference, let source): fetch(id, reference, from: source, for: process)
        case .cancelFetch: break  // Nothing to cancel: the node ignores the fetch's result when it arrives.
        case .client(let effect): respond(effect, process)
        case .consistency(let effect):
            guard case .hash(let keyspace, let round) = effect else { return }
            var hasher = KeyspaceHasher(keyspace)
            let digest = hasher.finish()
            after(.milliseconds(2), in: process) { self.deliver(.hashed(round, digest), to: process) }
        }
    }

    private func writeLog(_ process: NodeProcess) {
        let commands = process.log.inbox
        process.log.inbox = []
        var reports: [LogReport] = []
        do throws(WALError) {
            _ = try process.log.manager.write(commands, at: now, into: &reports)
            _ = try process.log.manager.finish(at: now, into: &reports)
        } catch {
            return fail(
                Violation(invariant: "V6", details: "\(process.summary) can't write to its disk: \(error)"))
        }
        for case .persist(let persist) in commands where !process.directory.hasDurableIdentity {
            if !persist.entries.isEmpty { process.directory.hasDurableEntries = true }
            process.directory.hasDurableIdentity =
                persist.entries.contains { $0.proposedIdentity != nil }
                || (persist.resetTo != nil && process.stamp != HistoryStamp())
        }
        for case .persist(let persist) in commands where process.stamp.isPendingRestore {
            if persist.entries.contains(where: { $0.proposedIdentity != nil }) {
                observe(.restoreIdentified, in: process)
            }
        }
        for report in reports { process.node.step(.log(report), at: now, wall: wall(process.machine)) }
        turn(process)
    }

    private func writeCheckpoints(_ process: NodeProcess) {
        let (thread, commands) = (process.checkpoints, process.checkpoints.inbox)
        thread.inbox = []
        var reports: [CheckpointReport] = []
        _ = thread.manager.handle(commands, at: now, into: &reports)
        while thread.manager.deadline != .never {
            let due = thread.manager.deadline
            thread.manager.write(at: due, into: &reports)
        }
        for report in reports {
            if case .written = report { statistics.checkpoints += 1 }
            if case .snapshotLoaded = report { statistics.installs += 1 }
            process.node.step(.checkpoint(report), at: now, wall: wall(process.machine))
        }
        turn(process)
    }

    // MARK: Ghost state

    private func recordEntries(of persist: Persist, _ process: NodeProcess) {
        if persist.resetTo != nil { process.directory.commands = [:] }
        for entry in persist.entries {
            // Record a hash only for entries that carry a command. Other entries can be identical in
            // unrelated clusters, so they don't identify a state.
            let command = fnv1a(entry.payload) &+ entry.index.rawValue << 20 &+ entry.term.rawValue
            process.directory.commands[.init(index: entry.index, term: entry.term)] =
                entry.kind == .command ? command : nil
            guard process.stamp.id == nil, let id = entry.proposedIdentity else { continue }
            trace(
                """
                \(process.machine.name) appends the entry with history id \(id) at index \(entry.index) in \
                term \(entry.term)
                """
            )
            ledger.recordProposal(of: id, in: process.stamp)
        }
    }

    private func checkState(of process: NodeProcess) {
        guard process.node.replica.keyspace.appliedIndex != process.checkedIndex, !process.isCorrupted else {
            return
        }
        let (keyspace, directory) = (process.node.replica.keyspace, process.directory)
        let (stamp, index, digest) = (keyspace.history, keyspace.appliedIndex, keyspace.digest)
        process.checkedIndex = index
        hash.add(digest)
        let command = directory.commands[.init(index: index, term: keyspace.appliedTerm)]
        fail(
            ledger.checkState(
                stamp, at: index, digest: digest, command: command, earlier: directory.stamp,
                of: process.machine.name))
        observe(.applied, in: process)
        if directory.stamp.id == nil, stamp != directory.stamp {
            directory.stamp = stamp
            trace("\(process.summary) now has a history id")
        }
        // Forget old directories with the same history ID (the cluster's random identity). Putting one back
        // would lose acknowledged data, which other simulator profiles test.
        process.machine.oldDirectories.removeAll { $0.stamp.id == stamp.id }
    }

    private func recordServiceChange(of process: NodeProcess) {
        process.outOfService = process.node.outOfService
        observe(.serviceChanged, in: process)
        switch process.outOfService {
        case nil, .foreignHistory: break
        case .claimedByOtherHistory: process.directory.marker = process.outOfService
        case .diverged:
            guard !process.isCorrupted else { return }
            fail(
                Violation(
                    invariant: "D1",
                    details: "\(process.summary) was reported as diverged, but its state was not corrupted"))
        }
    }
}

extension Entry {
    fileprivate var proposedIdentity: HistoryID? {
        guard kind == .command, let command = try? Command(decoding: payload),
            case .coordinate(.act(let action)) = command.operation
        else { return nil }
        return (action.value as? IdentifyHistory)?.id
    }
}
