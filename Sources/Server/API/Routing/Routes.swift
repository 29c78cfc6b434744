// The route table. The router, OPTIONS and 405 responses, parameter validation and the metrics' route label
// all come from it. A test compares it with the OpenAPI document.

public import HTTP
package import Store

/// An index into the route table.
public struct RouteIndex: Hashable, Sendable {
    let number: Int
    /// The route at this index.
    public var entry: RouteEntry { RouteEntry.all[number] }

    /// All indexes, in order.
    public static var all: [RouteIndex] { RouteEntry.all.indices.map { RouteIndex(number: $0) } }
}

/// Identifies a route that `HTTPAPI` parses with its own methods, not with a closure in the route's entry.
/// The raw value is the route's index in the table.
enum RouteID: UInt8, CaseIterable {
    case getKey, putKey, deleteKey, incrementKey
    case listKeys, importKeys, deleteKeys, compact, transact
    case compareKeys, compaction, changeCompaction
    case watch, watchMany
    case listLeases, grantLease, getLease, revokeLease, renewLease, holdLease
    case getRequest, cancelRequest
    case listTasks, addTask, watchTasks, claimTasks, getTask, cancelTask, heartbeatTask, progressTask
    case completeTask, failTask, releaseTask, listWorkers, registerWorker, removeWorker
    case listSchedules, putSchedule, getSchedule, deleteSchedule
    case listJobs, beginJob, getJob, cancelJob, claimPart, completePart, heartbeatPart, failPart, releasePart
    case listParticipants, registerParticipant, getParticipant, removeParticipant, readParticipantState
    case writeParticipantState
    case stepParticipant
    case listLocks, getLock, breakLock, acquireLock, renewLock, releaseLock, checkLock, watchLock
    case listElections, getElection, campaign, proclaim, renewLeadership, resign, watchElection
    case listSemaphores, getSemaphore, putSemaphore, deleteSemaphore, acquireSemaphore, renewSemaphore
    case releaseSemaphore
    case snapshotState
    case state, sendMessage, sendMessageTo, showMessage, broadcast, readInbox, streamInbox
    case acknowledgeInbox
    case publishEvent, listEvents, showEvent, specifications, specification, transitions
    case gossip, detector
    case clock, clockNow, clockSkew, tickClock, observeClock, compareClocks
    case listFaults, setLinkFault, partition, pauseNode, slowDisk, healFaults, healFault
    case doctor, cluster, members, member, leader, transferLeadership, raft, raftLog, raftTransitions
    case livez, livezCheck, readyz, readyzCheck, startupz, startupzCheck, health, metrics
    case root, help, helpTopic, problems, problem, openAPI, version, info
}

/// One entry of the route table.
public struct RouteEntry: Sendable {
    /// The OpenAPI operation ID.
    public let name: String
    /// The HTTP method. A GET route also serves HEAD.
    public let method: HTTP.Method
    /// The path pattern as metrics and documents show it, with `{name}` for one segment and `{name...}` for
    /// the rest.
    public let pattern: String
    /// The authorization that the route requires when authentication is enabled.
    public let authorization: RouteAuthorization
    /// The accepted query parameters; all others are rejected.
    public let parameters: [Parameter]
    /// Whether the path pattern has a placeholder such as `{name}`. No pattern has more than two.
    let hasCapture: Bool
    /// Whether the route is exempt from rate limits.
    public let isRateLimitExempt: Bool
    /// Whether the route only renews a lease, lock or claim that the client already holds.
    let isRenewal: Bool
    /// The route's ID; nil if the route is parsed by its own `planner` closure instead.
    let id: RouteID?
    let planner: Planner?
    /// The type that the query is parsed into, if any. Its fields give the OpenAPI parameter schemas.
    package var queryType: (any FieldCodable.Type)?

    init(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter], id: RouteID? = nil, planner: Planner? = nil
    ) {
        (self.name, self.method, self.pattern, self.id, self.planner) = (name, method, pattern, id, planner)
        self.authorization = authorization
        self.parameters = parameters + Parameter.presentation
        hasCapture = pattern.contains("{")
        isRateLimitExempt = Self.isExemptFromRateLimits(method, pattern, authorization)
        let renewals = ["renew", "heartbeat", "extend", "sync", "hold"]
        isRenewal = renewals.contains { pattern.hasSuffix("}/\($0)") }
    }
}

extension RouteID {
    var index: RouteIndex { RouteIndex(number: Int(rawValue)) }
}

extension RouteEntry {
    private static func route(
        _ id: RouteID, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter] = []
    ) -> RouteEntry { RouteEntry("\(id)", method, pattern, authorization, parameters, id: id) }

    /// The whole table. Entries with a ``RouteID`` come first, in the order of its cases.
    public static let all: [RouteEntry] =
        keyValue + watching + leases + tasks + jobs + participants + locks
        + nodes + probes + meta + queues + barriers + groups + backups + memberChanges
        + access + webUI + monitoring + verification

    private static let keyValue: [RouteEntry] = [
        route(
            .getKey, .get, "/kv/{key...}", .read(.kv),
            Parameter.freshness + [.rev, .at, .meta, .wait, .after, .history, .limit, .cursor, .explain]),
        route(
            .putKey, .put, "/kv/{key...}", .write(.kv),
            [.ifRevision, .ifAbsent, .prev, .ttl, .lease, .keepLease] + Parameter.fenced),
        route(
            .deleteKey, .delete, "/kv/{key...}", .write(.kv),
            [.ifRevision, .prev, .mustExist] + Parameter.fenced),
        route(.incrementKey, .post, "/kv/{key...}", .write(.kv), [.op, .by] + Parameter.fenced),
        route(
            .listKeys, .get, "/kv", .read(.kv, .some),
            Parameter.range + Parameter.freshness + [
                .rev, .at, .keys, .count, .delimiter, .limit, .cursor, .sort, .order, .since, .wait, .after,
                .explain,
            ]),
        route(.importKeys, .post, "/kv", .write(.kv, .some), [.mode] + Parameter.fenced),
        route(.deleteKeys, .delete, "/kv", .write(.kv, .some), Parameter.range + [.all] + Parameter.fenced),
        route(.compact, .post, "/compact", .admin(.cluster), [.revision, .keep] + Parameter.routing),
        route(
            .transact, .post, "/txn", .authenticated,
            [.dryRun, .consistency, .maxLag, .or, .minRevision] + Parameter.fenced),
        route(
            .compareKeys, .get, "/diff", .read(.kv, .some),
            Parameter.range + Parameter.freshness + [.from, .to, .keys, .limit, .cursor, .explain]),
        route(.compaction, .get, "/compaction", .read(.cluster), Parameter.freshness),
        route(
            .changeCompaction, .patch, "/compaction", .admin(.cluster),
            [.maxAge, .minRevisions, .maxRevisions, .maxBytes] + Parameter.routing),
    ]

    private static let leases: [RouteEntry] = [
        route(.listLeases, .get, "/leases", .read(.leases), Parameter.freshness + [.limit, .cursor]),
        route(
            .grantLease, .post, "/leases", .of(GrantLease.self, .some),
            [.ttl, .id, .name, .meta, .onExpire, .lockDelay, .hold, .onDisconnect] + Parameter.routing),
        route(.getLease, .get, "/leases/{id}", .read(.leases, .some), Parameter.freshness + [.keys]),
        route(.revokeLease, .delete, "/leases/{id}", .of(RevokeLease.self, .some), Parameter.routing),
        route(
            .renewLease, .post, "/leases/{id}/renew", .of(RenewLease.self, .some),
            [.ttl] + Parameter.routing),
        route(
            .holdLease, .get, "/leases/{id}/hold", .of(RenewLease.self, .some),
            [.onDisconnect] + Parameter.routing),
        route(.getRequest, .get, "/requests/{id}", .authenticated, Parameter.freshness),
        route(.cancelRequest, .post, "/requests/{id}/cancel", .authenticated, Parameter.routing),
    ]

    private static let tasks: [RouteEntry] = [
        route(
            .listTasks, .get, "/tasks", .read(.tasks, .parameter(.kind)),
            Parameter.freshness + [.state, .kind, .limit, .cursor]),
        route(.addTask, .post, "/tasks", .of(AddTask.self, .some), Parameter.fenced),
        // This route must precede `/tasks/{task}`, which would also match `/tasks/watch`.
        route(.watchTasks, .get, "/tasks/watch", .watch(.tasks), [.subject, .after, .max, .wait]),
        route(
            .claimTasks, .post, "/tasks/claim", .of(ClaimTasks.self, .some),
            [.worker, .kinds, .max, .wait] + Parameter.fenced),
        route(.getTask, .get, "/tasks/{task}", .read(.tasks, .task), Parameter.freshness + [.wait]),
        route(.cancelTask, .delete, "/tasks/{task}", .of(CancelTask.self, .task), Parameter.fenced),
        route(
            .heartbeatTask, .post, "/tasks/{task}/heartbeat", .of(HeartbeatTask.self, .task),
            [.token] + Parameter.fenced),
        route(
            .progressTask, .post, "/tasks/{task}/progress", .of(ReportTaskProgress.self, .task),
            [.token] + Parameter.fenced),
        route(
            .completeTask, .post, "/tasks/{task}/complete", .of(CompleteTask.self, .task),
            [.token] + Parameter.fenced),
        route(
            .failTask, .post, "/tasks/{task}/fail", .of(FailTask.self, .task),
            [.token, .final] + Parameter.fenced),
        route(
            .releaseTask, .post, "/tasks/{task}/release", .of(ReleaseTask.self, .task),
            [.token] + Parameter.fenced
        ),
        route(
            .listWorkers, .get, "/workers", .read(.workers, .some), Parameter.freshness + [.limit, .cursor]),
        route(
            .registerWorker, .put, "/workers/{worker}", .of(RegisterWorker.self),
            [.ttl, .capacity, .labels, .hold, .onDisconnect]
                + Parameter.fenced),
        route(.removeWorker, .delete, "/workers/{worker}", .of(RemoveWorker.self), Parameter.fenced),
        route(
            .listSchedules, .get, "/schedules", .read(.schedules), Parameter.freshness + [.limit, .cursor]),
        route(.putSchedule, .put, "/schedules/{schedule}", .of(PutSchedule.self), Parameter.fenced),
        route(.getSchedule, .get, "/schedules/{schedule}", .read(.schedules), Parameter.freshness),
        route(.deleteSchedule, .delete, "/schedules/{schedule}", .of(DeleteSchedule.self), Parameter.fenced),
    ]

    private static let jobs: [RouteEntry] = [
        route(.listJobs, .get, "/jobs", .read(.jobs), Parameter.freshness + [.limit, .cursor]),
        route(.beginJob, .post, "/jobs", .of(BeginJob.self), Parameter.fenced),
        route(.getJob, .get, "/jobs/{job}", .read(.jobs), Parameter.freshness + [.wait]),
        route(.cancelJob, .delete, "/jobs/{job}", .of(CancelJob.self), Parameter.fenced),
        // This route must precede `/jobs/{job}/parts/{part}`, which would also match
        // `/jobs/{job}/parts/claim`.
        route(
            .claimPart, .post, "/jobs/{job}/parts/claim", .of(ClaimPart.self),
            [.worker, .wait] + Parameter.fenced),
        route(
            .completePart, .post, "/jobs/{job}/parts/{part}", .of(CompletePart.self),
            [.token] + Parameter.fenced),
        route(
            .heartbeatPart, .post, "/jobs/{job}/parts/{part}/heartbeat", .of(HeartbeatPart.self),
            [.token] + Parameter.fenced),
        route(
            .failPart, .post, "/jobs/{job}/parts/{part}/fail", .of(FailPart.self),
            [.token, .final] + Parameter.fenced),
        route(
            .releasePart, .post, "/jobs/{job}/parts/{part}/release", .of(ReleasePart.self),
            [.token] + Parameter.fenced),
    ]

    private static let participants: [RouteEntry] = [
        route(
            .listParticipants, .get, "/participants", .read(.participants),
            Parameter.freshness + [.limit, .cursor]),
        route(
            .registerParticipant, .put, "/participants/{participant}", .of(RegisterParticipant.self),
            [.ttl, .move, .hold, .onDisconnect] + Parameter.routing),
        route(
            .getParticipant, .get, "/participants/{participant}", .read(.participants), Parameter.freshness),
        route(
            .removeParticipant, .delete, "/participants/{participant}", .of(RemoveParticipant.self),
            Parameter.routing),
        route(.readParticipantState, .get, "/participants/{participant}/state", .read(.participants), [.at]),
        route(
            .writeParticipantState, .put, "/participants/{participant}/state", .acquire(.participants),
            [.timeout]),
        route(
            .stepParticipant, .post, "/participants/{participant}/step", .acquire(.participants), [.timeout]),
    ]

    private static let watching: [RouteEntry] = [
        route(
            .watch, .get, "/watch", .watch(.kv, .some),
            [.key] + Parameter.range + Parameter.watching + Parameter.freshness),
        route(.watchMany, .post, "/watch", .watch(.kv, .some), Parameter.watching + Parameter.freshness),
    ]

    private static let locks: [RouteEntry] = [
        route(
            .listLocks, .get, "/locks", .read(.locks, .prefix),
            Parameter.freshness + [.prefix, .limit, .cursor]),
        route(.getLock, .get, "/locks/{name}", .read(.locks), Parameter.freshness + [.limit]),
        route(.breakLock, .delete, "/locks/{name}", .of(BreakLock.self, .lock), Parameter.routing),
        route(
            .acquireLock, .post, "/locks/{name}/acquire", .of(AcquireLock.self, .lock),
            [.owner, .ttl, .lease, .wait, .mode, .hold] + Parameter.routing),
        route(
            .renewLock, .post, "/locks/{name}/renew", .of(RenewLock.self, .lock), [.token] + Parameter.routing
        ),
        route(
            .releaseLock, .post, "/locks/{name}/release", .of(ReleaseLock.self, .lock),
            [.token] + Parameter.routing),
        route(.checkLock, .get, "/locks/{name}/check", .read(.locks), Parameter.freshness + [.token]),
        route(
            .watchLock, .get, "/locks/{name}/watch", .watch(.locks),
            Parameter.freshness + [.limit, .max, .wait]),
        route(
            .listElections, .get, "/elections", .read(.elections, .prefix),
            Parameter.freshness + [.prefix, .limit, .cursor]),
        route(.getElection, .get, "/elections/{name}", .read(.elections), Parameter.freshness + [.limit]),
        route(
            .campaign, .post, "/elections/{name}/campaign", .of(AcquireLock.self, .election),
            [.candidate, .value, .ttl, .lease, .wait, .priority, .hold] + Parameter.routing),
        route(
            .proclaim, .post, "/elections/{name}/proclaim", .of(ProclaimValue.self),
            [.token, .value] + Parameter.routing),
        route(
            .renewLeadership, .post, "/elections/{name}/renew", .of(RenewLock.self, .election),
            [.token] + Parameter.routing),
        route(
            .resign, .post, "/elections/{name}/resign", .of(ReleaseLock.self, .election),
            [.token] + Parameter.routing),
        route(
            .watchElection, .get, "/elections/{name}/watch", .watch(.elections),
            Parameter.freshness + [.limit, .max, .wait]),
        route(
            .listSemaphores, .get, "/semaphores", .read(.semaphores, .prefix),
            Parameter.freshness + [.prefix, .limit, .cursor]),
        route(.getSemaphore, .get, "/semaphores/{name}", .read(.semaphores), Parameter.freshness + [.limit]),
        route(
            .putSemaphore, .put, "/semaphores/{name}", .of(PutSemaphore.self),
            [.permits] + Parameter.routing),
        route(
            .deleteSemaphore, .delete, "/semaphores/{name}", .of(BreakLock.self, .semaphore),
            Parameter.routing),
        route(
            .acquireSemaphore, .post, "/semaphores/{name}/acquire", .of(AcquireLock.self, .semaphore),
            [.permits, .owner, .ttl, .lease, .wait, .hold] + Parameter.routing),
        route(
            .renewSemaphore, .post, "/semaphores/{name}/renew", .of(RenewLock.self, .semaphore),
            [.token] + Parameter.routing),
        route(
            .releaseSemaphore, .post, "/semaphores/{name}/release", .of(ReleaseLock.self, .semaphore),
            [.token] + Parameter.routing),
    ]

    private static let nodes: [RouteEntry] = [
        route(.snapshotState, .post, "/state/snapshot", .read(.participants), [.timeout]),
        route(
            .state, .get, "/state", .read(.cluster),
            Parameter.freshness + [.node, .watch, .after, .max, .wait]),
        route(.sendMessage, .post, "/messages", .write(.participants, .recipients), Parameter.sending),
        route(.sendMessageTo, .post, "/messages/{name}", .write(.participants), Parameter.sending),
        route(.showMessage, .get, "/messages/{name}", .authenticated),
        route(
            .broadcast, .post, "/broadcast", .write(.participants),
            [.abstraction, .channel, .from] + Parameter.routing),
        route(
            .readInbox, .get, "/inbox/{participant}", .acquire(.participants), [.wait, .max, .channel, .ack]),
        route(
            .streamInbox, .get, "/inbox/{participant}/stream", .acquire(.participants),
            [.wait, .max, .channel, .ack]),
        route(
            .acknowledgeInbox, .post, "/inbox/{participant}/ack", .acquire(.participants),
            [.id, .upto, .timeout]),
        route(.publishEvent, .post, "/events/{name}", .write(.events), [.ttl, .scope, .timeout]),
        route(
            .listEvents, .get, "/events", .watch(.events, .parameter(.topic)), [.topic, .after, .max, .wait]),
        route(.showEvent, .get, "/events/{name}", .read(.events, .some)),
        route(.specifications, .get, "/spec", .anonymous),
        route(.specification, .get, "/spec/{algorithm}", .anonymous),
        route(
            .transitions, .get, "/transitions", .read(.cluster), [.algorithm, .subject, .after, .max, .wait]),
        route(.gossip, .get, "/gossip", .read(.cluster)),
        route(.detector, .get, "/detector", .read(.cluster)),
        route(.clock, .get, "/clock", .read(.cluster)),
        route(.clockNow, .get, "/clock/now", .read(.cluster), [.uncertainty]),
        route(.clockSkew, .get, "/clock/skew", .read(.cluster)),
        route(.tickClock, .post, "/clock/tick", .write(.cluster), [.timeout]),
        route(.observeClock, .post, "/clock/observe", .write(.cluster), [.timeout]),
        route(.compareClocks, .post, "/clock/compare", .authenticated, [.timeout]),
        route(.listFaults, .get, "/faults", .read(.cluster)),
        route(.setLinkFault, .put, "/faults/links/{from}/{to}", .admin(.cluster), [.ttl, .timeout]),
        route(.partition, .post, "/faults/partition", .admin(.cluster), [.ttl, .timeout]),
        route(.pauseNode, .post, "/faults/nodes/{node}/pause", .admin(.cluster), [.for, .timeout]),
        route(
            .slowDisk, .post, "/faults/nodes/{node}/disk", .admin(.cluster), [.delay, .ttl, .timeout]),
        route(.healFaults, .delete, "/faults", .admin(.cluster), [.timeout]),
        route(.healFault, .delete, "/faults/{id}", .admin(.cluster), [.timeout]),
        route(.doctor, .get, "/doctor", .read(.cluster)),
        route(.cluster, .get, "/cluster", .read(.cluster), Parameter.freshness),
        route(.members, .get, "/members", .read(.cluster), Parameter.freshness),
        route(.member, .get, "/members/{name}", .read(.cluster), Parameter.freshness),
        route(.leader, .get, "/leader", .read(.cluster), Parameter.freshness + [.here]),
        route(
            .transferLeadership, .post, "/leader/transfer", .admin(.cluster),
            [.to, .wait] + Parameter.routing),
        route(.raft, .get, "/raft", .read(.cluster), Parameter.freshness),
        route(.raftLog, .get, "/raft/log", .admin(.cluster), [.from, .limit]),
        route(.raftTransitions, .get, "/raft/transitions", .read(.cluster), [.limit, .wait]),
    ]

    private static let probes: [RouteEntry] = [
        route(.livez, .get, "/livez", .anonymous, [.verbose, .exclude]),
        route(.livezCheck, .get, "/livez/{check}", .anonymous),
        route(.readyz, .get, "/readyz", .anonymous, [.verbose, .exclude]),
        route(.readyzCheck, .get, "/readyz/{check}", .anonymous),
        route(.startupz, .get, "/startupz", .anonymous, [.verbose, .exclude]),
        route(.startupzCheck, .get, "/startupz/{check}", .anonymous),
        route(.health, .get, "/health", .anonymous, [.full]),
        route(.metrics, .get, "/metrics", .anonymous),
    ]

    private static let meta: [RouteEntry] = [
        route(.root, .get, "/", .anonymous),
        route(.help, .get, "/help", .anonymous),
        route(.helpTopic, .get, "/help/{topic}", .anonymous),
        route(.problems, .get, "/problems", .anonymous),
        route(.problem, .get, "/problems/{code}", .anonymous),
        route(.openAPI, .get, "/openapi.json", .anonymous),
        route(.version, .get, "/version", .anonymous),
        route(.info, .get, "/info", .authenticated),
    ]
}
