import API
import Clocks
import Consensus
import HTTP
import NodeCore
import Primitives
import Replication
import Store
import WatchProtocol
import Watches

/// Records the state transitions of the node's algorithms, and streams them to clients.
final class TransitionRecorder: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let streams: Streams
    private let trail: TransitionLog
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let streamer: StreamManager

    init(
        environment: NodeEnvironment, core: ReplicaCore, streams: Streams, trail: TransitionLog,
        clocks: ClockService, responder: Responder, permissions: PermissionChecker, streamer: StreamManager
    ) {
        self.environment = environment
        self.core = core
        self.streams = streams
        self.trail = trail
        self.clocks = clocks
        self.responder = responder
        self.permissions = permissions
        self.streamer = streamer
    }

    /// Records a transition.
    func record(_ step: TransitionLog.Step) {
        trail.add(step, time: wall, hybrid: clocks.departure())
        streams.wake(.transitions)
    }

    /// Records a transition of the replicated state, with the permission required to read its subject.
    func record(_ step: CoordinationTransition) {
        var entry = TransitionLog.Step(step)
        entry.requiredPermission =
            switch step {
            case .lease(let id, _): RequiredPermission(.read, .leases, id)
            case .lock(let lock, _, _, _, _, _): RequiredPermission(.read, lock.kind.resourceKind, lock.name)
            case .task(let id, _, _, _, _, _): permissionToRead(id)
            case .part: RequiredPermission(.read, .jobs)
            case .member(let group, _, _, _, _): RequiredPermission(.read, .groups, group)
            }
        record(entry)
    }

    /// Returns the permission required to read a task's transition, which depends on the task's kind. The
    /// kind is looked up only if the cluster has users. An unknown kind requires permission to read all
    /// tasks.
    private func permissionToRead(_ task: TaskID) -> RequiredPermission {
        let kind =
            core.node.replica.keyspace.access.isBootstrapped
            ? core.node.replica.keyspace.task(task)?.kind : nil
        return kind.map { RequiredPermission(.read, .tasks, $0) } ?? RequiredPermission(.read, .tasks)
    }

    func stream(_ plan: TransitionPlan, on handle: RequestHandle) {
        let readable = ReadableTransitions(trail) { [unowned self] in permissions.reader(on: handle) }
        let source = LogSource(
            readable, plan.query, after: trail.position(after: plan.query.after), plan.format,
            responder.nativeAPI)
        streamer.begin(
            source, responder.nativeAPI.transitionStream(of: plan, context: core.responseContext()),
            limit: plan.maximum, wait: plan.wait,
            plan.traits, on: handle)
    }
}

extension TransitionLog.Step {
    /// Converts a transition of a lease, lock, task, job part or group member.
    init(_ step: CoordinationTransition) {
        switch step {
        case .lease(let id, let cause):
            self.init(
                .lease, of: id, from: cause == .granted ? .absent : .running,
                to: cause == .granted ? .running : .absent, cause)
        case .lock(let lock, let owner, let token, let from, let to, let cause):
            self.init(.locks[lock.kind] ?? .lock(lock.kind), of: lock.name, from: from, to: to, cause)
            if !owner.isEmpty { details.append(("owner", .text(owner))) }
            if token > 0 { details.append(("token", .number(token))) }
        case .task(let id, let worker, let token, let from, let to, let cause):
            self.init(.task, of: id.description, from: from, to: to, cause)
            if !worker.isEmpty { details.append(("worker", .text(worker))) }
            if token > 0 { details.append(("token", .number(token))) }
        case .part(let id, let part, let worker, let token, let from, let to, let cause):
            self.init(.job, of: "\(id)/\(part)", from: from, to: to, cause)
            details += [("worker", .text(worker)), ("token", .number(token))]
        case .member(let group, let member, let from, let to, let cause):
            self.init(.group, of: group, from: from, to: to, cause)
            details.append(("worker", .text(member.worker)))
            if member.generation > 0 { details.append(("generation", .number(member.generation))) }
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of each lock kind. Cached, because every lock transition needs one.
    static let locks = Dictionary(uniqueKeysWithValues: LockKind.allCases.map { ($0, lock($0)) })
}
