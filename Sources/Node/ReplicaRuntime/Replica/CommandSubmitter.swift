package import API
import Admission
import Consensus
package import NodeServices
package import Primitives
import Replication
package import Store

/// Proposes commands to the replica, with the principal and the trace of the request that caused them.
package final class CommandSubmitter: EnvironmentAccess {
    private static let maxCountedKeys: Int = 100_000
    private static let electionTime: Instant.TimeAmount = .seconds(2)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let tracer: RequestTracer
    private let permissions: PermissionChecker
    private let scheduler: CallScheduler

    init(
        environment: NodeEnvironment, core: ReplicaCore, tracer: RequestTracer,
        permissions: PermissionChecker, scheduler: CallScheduler
    ) {
        self.environment = environment
        self.core = core
        self.tracer = tracer
        self.permissions = permissions
        self.scheduler = scheduler
    }

    package func submit(
        _ operation: Store.Operation, token: UInt64, id: RequestID, deadline: Instant,
        idempotencyKey: IdempotencyKey? = nil, stamp: WriteStamp? = nil, on handle: RequestHandle?
    ) {
        let trace = handle.flatMap { tracer.trace(of: $0) }
        var write = Write(
            token: token, requestID: id, operation: operation, deadline: deadline, trace: trace,
            idempotencyKey: idempotencyKey)
        if stamp != nil {
            // The stamp shows that the cluster has the level, which this group may not have recorded yet.
            if core.keyspace.agreedLevel < .writeIDs { submitInternal(.agree(.writeIDs)) }
            write.stamp = stamp
        }
        permissions.sign(&write, on: handle)
        propose(write)
    }

    /// Proposes a client's command that did not come through the native API.
    package func submit(
        _ operation: Store.Operation, by caller: ResolvedPrincipal?, deadline: Instant,
        then completion: @escaping (Result<Outcome, Problem>) -> Void
    ) {
        var write = Write(
            token: core.pending.insert(.proposal(completion)),
            requestID: core.nextRequestID().sent(by: caller),
            operation: operation, deadline: deadline, trace: nil, idempotencyKey: nil)
        if let caller { write.principal = caller.text }
        propose(write)
    }

    /// Proposes a write that another node has relayed as a command.
    func submit(
        _ command: KeyCommand, token: UInt64, id: RequestID, stamp: WriteStamp, by caller: ResolvedPrincipal?
    ) {
        var write: Write = Write(
            token: token, requestID: id, operation: command.operation, deadline: now + command.timeout,
            idempotencyKey: command.idempotencyKey)
        write.stamp = stamp
        if let caller { write.principal = caller.text }
        propose(write)
    }

    private func propose(_ write: consuming Write) {
        write.address = core.shard
        let keys: Int = Self.scannedKeys(of: write.operation, in: &core.borrowedKeyspace)
        core.step(.write(write))
        scheduler.recordWrite(write.token, Self.load(of: &core.node), scannedKeys: keys, at: now)
    }

    private static func scannedKeys(of operation: Store.Operation, in keyspace: inout Keyspace) -> Int {
        keyspace.scannedKeys(of: operation, upTo: maxCountedKeys)
    }

    /// Proposes a command on the node's own behalf to any shard of the group, or to the group as a carrier.
    func submit(
        _ command: CoordinationCommand, to address: ShardID, deadline: Instant,
        then completion: @escaping (Result<Outcome, Problem>) -> Void
    ) {
        var write: Write = Write(
            token: core.pending.insert(.proposal(completion)), requestID: core.nextRequestID(),
            operation: .coordinate(command), deadline: deadline)
        write.address = address
        write.isInternal = true
        permissions.sign(&write, on: nil)
        core.step(.write(write))
    }

    /// Updates the write window after the turn's outcomes.
    func finishTurn() {
        guard scheduler.writes.isInUse else { return }
        // During an election the writes keep waiting, or the new leader would get them all at once.
        let hasLeader: Bool =
            core.leaderHint != nil || core.currentAsOf.map { now - $0 < Self.electionTime } == true
        scheduler.writes.update(
            Self.load(of: &core.node), maxBytes: Self.maxBytes(of: &core.node),
            isEnforced: hasLeader && !environment.isDraining)
    }

    /// More than a follower's pipeline holds would only wait at the leader, where it can't be shed.
    private static func maxBytes(of node: inout RaftNode) -> Int {
        let voters: Int = node.replica.raft.configuration.voters.count
        let share: Int = voters > 1 ? node.replica.raft.options.maxBytesInFlight : .max
        return min(share, node.replica.limits.pendingBytes)
    }

    /// Passed `inout`, because reading the property would copy the node.
    private static func load(of node: inout RaftNode) -> WriteWindow.Load {
        WriteWindow.Load(count: node.replica.pendingClientWrites, bytes: node.replica.pendingWriteBytes)
    }

    /// Proposes a command on the node's own behalf. No client waits for its outcome.
    package func submitInternal(_ command: CoordinationCommand) {
        let operation: Store.Operation = .coordinate(command)
        let isRelease: Bool =
            policy.isMovable
            && (LeaseTraffic.includes(operation, in: nil) || operation.action is SuspendWaiter)
        submit(
            operation, token: core.pending.insert(isRelease ? .release(command) : .background),
            id: core.nextRequestID(),
            deadline: now + .seconds(60), on: nil)
    }

    /// Proposes an action on the node's own behalf.
    package func submitInternal(
        _ action: any Action, deadline: Instant, then completion: @escaping (Result<Outcome, Problem>) -> Void
    ) {
        submit(
            .act(action), token: core.pending.insert(.proposal(completion)), id: core.nextRequestID(),
            deadline: deadline, on: nil)
    }

    /// Whether a request holds, or is queued for, a resource such as a lock in the replicated state. Having
    /// only a lease does not count.
    func isHeld(by request: RequestID) -> Bool {
        core.keyspace.coordination.row(of: request) != nil
    }

    func abandon(_ request: RequestID) {
        if isHeld(by: request) { submitInternal(.abandon(request)) }
    }
}
