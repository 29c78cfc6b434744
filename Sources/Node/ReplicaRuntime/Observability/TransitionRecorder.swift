import API
import NodeServices
import Primitives
import Store

/// Records the state transitions of the node's algorithms, and streams them to clients.
package final class TransitionRecorder: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let streams: Streams
    private let trail: TransitionLog
    private let clocks: ClockService
    private let responder: Responder
    private let permissions: PermissionChecker
    private let streamer: StreamManager

    init(
        core: ReplicaCore, trail: TransitionLog, clocks: ClockService, responder: Responder,
        permissions: PermissionChecker, streamer: StreamManager
    ) {
        environment = core.environment
        self.core = core
        streams = streamer.streams
        self.trail = trail
        self.clocks = clocks
        self.responder = responder
        self.permissions = permissions
        self.streamer = streamer
    }

    /// Records a transition.
    package func record(_ step: TransitionLog.Step) {
        trail.add(step, time: wall, hybrid: clocks.departure())
        streams.wake(.transitions)
    }

    /// Records a transition of the replicated state.
    func record(_ step: CoordinationTransition) {
        var taskKind: String?
        if case .task(let id, _, _, _, _, _) = step, core.keyspace.access.isBootstrapped {
            taskKind = core.keyspace.task(id)?.kind
        }
        trail.add(step, taskKind: taskKind, time: wall, hybrid: clocks.departure())
        streams.wake(.transitions)
    }

    func stream(_ plan: TransitionPlan, on handle: RequestHandle) {
        let readable = ReadableTransitions(trail) { [unowned self] in permissions.reader(on: handle) }
        let source = LogSource(
            readable, plan.query, after: trail.position(after: plan.query.after), from: plan.query.position,
            plan.format,
            responder.api)
        streamer.begin(
            source, responder.api.transitionStream(of: plan, context: core.responseContext()),
            limit: plan.maximum, wait: plan.wait,
            plan.traits, on: handle)
    }
}

extension TransitionLog.Step {
    /// Converts a transition of a lease, lock, task, job part or group member.
    init(_ step: CoordinationTransition) {
        switch step {
        case .lease(_, let cause):
            self.init(
                .lease, of: step.subject, from: cause == .granted ? .absent : .running,
                to: cause == .granted ? .running : .absent, cause)
        case .lock(let lock, let owner, let token, let from, let to, let cause):
            self.init(.locks[lock.kind] ?? .lock(lock.kind), of: step.subject, from: from, to: to, cause)
            if !owner.isEmpty { details.append(("owner", .text(owner))) }
            if token > 0 { details.append(("token", .number(token))) }
        case .task(_, let worker, let token, let from, let to, let cause):
            self.init(.task, of: step.subject, from: from, to: to, cause)
            if !worker.isEmpty { details.append(("worker", .text(worker))) }
            if token > 0 { details.append(("token", .number(token))) }
        case .part(_, _, let worker, let token, let from, let to, let cause):
            self.init(.job, of: step.subject, from: from, to: to, cause)
            details += [("worker", .text(worker)), ("token", .number(token))]
        case .member(_, let member, let from, let to, let cause):
            self.init(.group, of: step.subject, from: from, to: to, cause)
            details.append(("worker", .text(member.worker)))
            if member.generation > 0 { details.append(("generation", .number(member.generation))) }
        }
    }
}

extension CoordinationTransition {
    var algorithmName: String {
        switch self {
        case .lease: AlgorithmSpecification.lease.name
        case .lock(let lock, _, _, _, _, _):
            (AlgorithmSpecification.locks[lock.kind] ?? .lock(lock.kind)).name
        case .task: AlgorithmSpecification.task.name
        case .part: AlgorithmSpecification.job.name
        case .member: AlgorithmSpecification.group.name
        }
    }

    var subject: String {
        switch self {
        case .lease(let name, _), .member(let name, _, _, _, _): name
        case .lock(let lock, _, _, _, _, _): lock.name
        case .task(let id, _, _, _, _, _): id.description
        case .part(let id, let part, _, _, _, _, _): "\(id)/\(part)"
        }
    }

    /// A task of an unknown kind requires permission to read all tasks.
    func permissionToRead(taskKind: String?) -> RequiredPermission {
        switch self {
        case .lease(let id, _): RequiredPermission(.read, .leases, id)
        case .lock(let lock, _, _, _, _, _): RequiredPermission(.read, lock.kind.resourceKind, lock.name)
        case .task:
            taskKind.map { RequiredPermission(.read, .tasks, $0) } ?? RequiredPermission(.read, .tasks)
        case .part: RequiredPermission(.read, .jobs)
        case .member(let group, _, _, _, _): RequiredPermission(.read, .groups, group)
        }
    }
}

extension AlgorithmSpecification {
    /// The specification of each lock kind. Cached, because every lock transition needs one.
    static let locks = Dictionary(uniqueKeysWithValues: LockKind.allCases.map { ($0, lock($0)) })
}
