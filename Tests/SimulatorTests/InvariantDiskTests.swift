import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import Testing
import WAL

@testable import Simulator

/// Satisfies and violates each invariant about disks and bounds, using the real log on a simulated disk.
struct InvariantDiskTests {
    private func settings(_ index: Int) -> RestoreSettings {
        var settings = RestoreSettings(
            dataDirectory: "/data/n", nodeName: "n\(index + 1)", cluster: ClusterID(7),
            voters: (1...3).map { NodeID($0) }, options: Raft.Options(id: NodeID(UInt64(index) + 1)))
        settings.logLimits = WAL.Limits(segmentBytes: 4096, spareSliceBytes: 4096)
        return settings
    }

    /// Returns three nodes with disks. If `isHonest`, everything reported as durable really is.
    private func scene(_ invariant: any SimulationEventListener, isHonest: Bool) throws -> Scene {
        let scene = try Scene(invariant)
        try scene.elect(0, term: 1)
        let entries = [entry(1, 1), put(2, 1, request: 1)]
        try scene.commit(entries, by: 0)
        for index in 0..<3 {
            let disk = SimulatedDisk(seed: UInt64(index) + 1, directories: ["/data"])
            var restored = try restore(settings(index), disk: disk, seed: 1, now: .zero)
            try restored.log.append(
                hardState: HardState(term: Term(1), vote: NodeID(1), commit: .zero), entries: entries)
            if isHonest || index == 2 { try restored.log.sync() }
            scene.source.machines[index] = (disk, settings(index))
        }
        return scene
    }

    @Test func `I17: detects an acknowledged write that a power failure would undo`() throws {
        let outcome = Outcome.put(
            PutOutcome(revision: Revision(2), createRevision: Revision(2), version: 1))
        let responded = SimulationEvent.client(0, .applied(token: 1, RequestID(high: 0, low: 1), outcome))
        let honest = try scene(DurableBeforeAcknowledged(seed: 1), isHonest: true)
        for _ in 0..<100 { try honest.tell(responded) }
        let lying = try scene(DurableBeforeAcknowledged(seed: 1), isHonest: false)
        expectViolation("I17") { for _ in 0..<100 { try lying.tell(responded) } }
    }

    @Test func `I44: detects data that is reported as durable but is not on disk`() throws {
        let honest = try scene(NothingDurableIsLost(seed: 1), isHonest: true)
        for _ in 0..<1000 { try honest.tell(.durable(0)) }
        let lying = try scene(NothingDurableIsLost(seed: 1), isHonest: false)
        expectViolation("I44") { for _ in 0..<1000 { try lying.tell(.durable(0)) } }
        lying.node(0).hasSilentDiskFault = true
        for _ in 0..<1000 { try lying.tell(.durable(0)) }
    }

    @Test func `I44: detects a restart that loses durable entries or a vote`() throws {
        let scene = try Scene(NothingDurableIsLost())
        try scene.turn(0, term: 1, vote: 2, entries: [entry(1, 1), entry(2, 1)])
        try scene.sync(0)
        try scene.turn(0, entries: [entry(3, 1), entry(4, 1)])
        try scene.observations.recordDeath(scene.node(0), .power)
        func start(upTo last: UInt64, vote: UInt64? = 2) throws {
            var state = NodeState()
            state.term = Term(1)
            state.vote = vote.map { NodeID($0) }
            state.last = position(last, 1)
            let node = scene.node(0)
            let (disk, pending) = (node.disk, node.pending)
            defer { (node.disk, node.pending) = (disk, pending) }
            let log = scene.observations.recoveredLog(base: .origin, upTo: LogIndex(last)) { _ in Term(1) }
            try scene.observations.recordStart(node, state, log: log)
        }
        // Any prefix of the writes in flight may survive.
        for last in 2...4 { try start(upTo: UInt64(last)) }
        expectViolation("I44") { try start(upTo: 1) }
        expectViolation("I44") { try start(upTo: 2, vote: nil) }
    }

    @Test func `I45: detects a process that reports durability or keeps running after a failed sync`() throws
    {
        let scene = try Scene(FailedSyncsAreFinal())
        let disk = SimulatedDisk(seed: 1, directories: ["/data", "/data/log"])
        scene.source.machines[0] = (disk, settings(0))
        try scene.tell(.started(0))
        let good = LogTurn(
            node: 0, incarnation: 1, commands: [], reports: [.persisted(sequence: 1, thenSend: [])])
        try scene.tell(.disk(0, good))
        func failToSync(_ path: String) throws {
            disk.inject(.syncErrorKept)
            let file = try disk.create(path)
            try disk.write([1], to: file, at: 0)
            #expect(throws: DiskError.self) { try disk.sync(file) }
        }
        try failToSync("/data/standing.tmp")
        try scene.tell(.disk(0, good))
        try scene.tell(.disk(0, good))
        try failToSync("/data/log/a.log")
        try scene.tell(.disk(0, LogTurn(node: 0, incarnation: 1, commands: [], reports: [])))
        try scene.tell(.tick)
        expectViolation("I45") { try scene.tell(.disk(0, good)) }
        scene.observations.time = .zero + .seconds(61)
        expectViolation("I45") { try scene.tell(.tick) }
    }

    @Test func `I46: detects a write that is not definitely rejected while the disk is full`() throws {
        let scene = try Scene(FullDisksRejectWrites())
        let write = Write(
            token: 3, requestID: RequestID(high: 0, low: 3), operation: .increment(key: [1], by: 1),
            deadline: .never)
        let rejection = { (reason: WriteRejection) in
            SimulationEvent.client(0, .rejected(token: 3, RequestID(high: 0, low: 3), reason))
        }
        try scene.turn(0, inputs: [.event(0, .write(write))])
        try scene.turn(0) { $0.rejectsWrites = true }
        try scene.turn(0, inputs: [.event(0, .write(write))], outputs: [rejection(.storageFull)])
        expectViolation("I46") { try scene.turn(0, inputs: [.event(0, .write(write))]) }
        expectViolation("I46") {
            try scene.turn(0, inputs: [.event(0, .write(write))], outputs: [rejection(.unknown)])
        }
    }

    @Test func `V5: detects a queue that grows beyond its bound`() throws {
        let scene = try Scene(BoundedQueues())
        var sizes = QueueSizes()
        sizes.outbox = BoundedQueues.outbox
        scene.source.queues = [0: sizes, 1: sizes, 2: sizes]
        for _ in 0..<3 { try scene.tell(.tick) }
        sizes.outbox += 1
        scene.source.queues = [0: sizes, 1: sizes, 2: sizes]
        expectViolation("V5") { try scene.tell(.tick) }
    }

    @Test func `every invariant has a unique name and a description, and holds on an idle cluster`() throws {
        let names = standardInvariants.map(\.name)
        #expect(Set(names).count == names.count)
        #expect(standardInvariants.allSatisfy { $0.promise.hasSuffix(".") })
        let all = allInvariants(seed: 1)
        let source = ScriptedNodes(count: 3)
        let observations = ClusterObservations(count: 3, listeners: all)
        observations.source = source
        for node in observations.nodes { try observations.recordStart(node, NodeState(), log: LogGhost()) }
        try observations.emit(.tick, .tick)
        try observations.emit(.ended, .ended)
    }
}
