// The startup steps of `parley serve`, and the setup of a new cluster.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

extension LifecycleSimulation {
    /// The cluster id. It is the same for every bootstrap and restore in a run, so that nodes must
    /// distinguish those by their ``HistoryStamp`` (the random history ID and the digest of the restored
    /// state).
    static let cluster = ClusterID(0x11fe)

    var founderIDs: [NodeID] { founders.map { NodeID(UInt64($0.index + 1)) } }

    func start(_ machine: SimulatedMachine, after delay: Instant.TimeAmount = .milliseconds(10)) {
        guard machine.process == nil else { return }
        machine.isInUse = true
        machine.generation += 1
        retryStart(machine, after: delay, admitted: nil)
    }

    private func retryStart(_ machine: SimulatedMachine, after delay: Instant.TimeAmount, admitted: NodeID?) {
        let generation = machine.generation
        after(delay) {
            guard machine.generation == generation else { return }
            guard machine.directory.owner == nil else { return self.launch(machine) }
            self.discover(machine, admitted: admitted)
        }
    }

    /// Makes a node with an empty directory look for a running cluster. `admitted` is the node's id if it has
    /// already joined.
    private func discover(_ machine: SimulatedMachine, admitted: NodeID?) {
        let reachable = processes.filter {
            network.connects(machine, $0.machine) && $0.isServing
                && $0.node.replica.keyspace.memberList.version > 0
        }
        let sources = reachable.filter { $0.node.replica.raft.leader != nil }
        guard !sources.isEmpty else {
            guard machine.index < founders.count, founders.count > 1 || reachable.isEmpty else {
                return retryStart(machine, after: .milliseconds(300), admitted: admitted)
            }
            return launch(machine)
        }
        let source = random.pick(sources)
        let keyspace = source.node.replica.keyspace
        guard machine.replaces == nil, let member = keyspace.memberList.member(named: machine.name) else {
            return requestAdmission(of: machine, at: source)
        }
        // An initial member that keeps its original id can start with an empty directory. It learns from its
        // peers that it has lost its disk.
        if founders.count > 1, founderIDs.contains(member.id) { return launch(machine) }
        let isNew = member.id == admitted
        record(isNew ? .join : .rejoinFromCheckpoint, machine)
        writeState(machine, as: member.id, with: keyspace, source.node.replica.configuration, hasVote: isNew)
        retryStart(machine, after: random.logUniform(.milliseconds(1), .milliseconds(500)), admitted: nil)
    }

    private func requestAdmission(of machine: SimulatedMachine, at source: NodeProcess) {
        var specs = [MemberSpec { ($0.name, $0.presence, $0.url) = (machine.name, .new, machine.url) }]
        if let old = machine.replaces {
            specs.insert(MemberSpec { ($0.name, $0.presence, $0.role) = (old, .known, .leaver) }, at: 0)
        }
        let (generation, history) = (machine.generation, source.stamp)
        write(.act(ChangeMembers { $0.specs = specs }), at: source) { outcome in
            guard machine.generation == generation else { return }
            let member = outcome?.output(ClusterMembers.self)?.member(named: machine.name)
            if member != nil, machine.replaces != nil { self.record(.replacement, machine) }
            machine.replaces = nil
            // Treat the assigned member id as unused only if all running nodes come from the same bootstrap
            // or restore as the node that assigned it. Another cluster may already have used that id.
            let isOneHistory = self.processes.allSatisfy { $0.stamp == history }
            self.retryStart(machine, after: .milliseconds(100), admitted: isOneHistory ? member?.id : nil)
        }
    }

    /// Writes a state into the machine's empty directory.
    func writeState(
        _ machine: SimulatedMachine, as id: NodeID, with keyspace: Keyspace, _ members: Configuration,
        hasVote: Bool
    ) {
        let directory = machine.directory
        do throws(RestoreError) {
            try seedDataDirectory(
                settings(machine, id), with: keyspace,
                at: LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm), members: members,
                diskNumber: random.next(), salt: 1, hasVote: hasVote, on: directory.disk)
        } catch {
            return fail(
                Violation(
                    invariant: "V6",
                    details: "\(machine.name) can't write its initial state to the data directory: \(error)"))
        }
        (directory.owner, directory.stamp, directory.hasDurableEntries) = (id, keyspace.history, true)
        directory.hasDurableIdentity = keyspace.history != HistoryStamp()
    }

    private func settings(_ machine: SimulatedMachine, _ id: NodeID) -> RestoreSettings {
        var settings = RestoreSettings(
            dataDirectory: SimulatedDataDirectory.path, nodeName: machine.name, cluster: Self.cluster,
            voters: founderIDs.contains(id) ? founderIDs : [], options: Raft.Options(id: id))
        settings.replicaLimits.checkpointLogBytes = checkpointLogBytes
        settings.replicaLimits.digestInterval = .seconds(1)
        settings.logLimits.segmentBytes = 4_096
        return settings
    }

    private func launch(_ machine: SimulatedMachine) {
        let directory = machine.directory
        let id = directory.owner ?? founderIDs[machine.index]
        var settings = settings(machine, id)
        if founders.count > 1 || directory.owner != nil { settings.newDisk = random.next() }
        directory.owner = id
        let process: NodeProcess
        do throws(RestoreError) {
            let restored = try restore(settings, disk: directory.disk, seed: random.next(), now: now)
            let hasMemberList = restored.replica.keyspace.memberList.version > 0
            let members = hasMemberList ? restored.replica.members.map(\.id) : founderIDs
            process = NodeProcess(
                on: machine, restored, cluster: Self.cluster, members: members, incarnation: random.next(),
                at: now)
        } catch {
            return fail(Violation(invariant: "V6", details: "\(machine.name) can't start: \(error)"))
        }
        machine.process = process
        if let reason = directory.marker {
            process.node.takeOutOfService(reason, at: now, wall: wall(machine))
        }
        trace("\(process.summary) starts")
        turn(process)
    }

    /// Makes a leader propose the setup of a new cluster: first raising the data format level once all
    /// members are up, then recording the initial members in the member list.
    func proposeSetup(_ process: NodeProcess) {
        let operation: Store.Operation
        if process.node.replica.keyspace.agreedLevel < .newest {
            guard founders.allSatisfy({ $0.process != nil }) else { return }
            operation = .coordinate(.agree(.newest))
        } else if process.node.replica.keyspace.memberList.version == 0 {
            let members = zip(founderIDs, founders).map { ClusterMember(id: $0, name: $1.name, url: $1.url) }
            operation = .act(BootstrapMembers { $0.members = members })
        } else {
            return process.proposesAt = .never
        }
        process.proposesAt = now + .milliseconds(200)
        process.node.step(.write(makeWrite(operation, process)), at: now, wall: wall(process.machine))
    }
}
