// The route table. The router, OPTIONS and 405 responses, parameter validation, the metrics' route label and
// the OpenAPI document all come from it. The entries are in each resource's `*Endpoints.swift`.

package import Admission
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
    case listTasks, addTask, watchTasks, countTasks, claimTasks, getTask, cancelTask, retryTask, retryTasks
    case cancelTasks
    case heartbeatTask, progressTask, completeTask, failTask, releaseTask
    case listWorkers, registerWorker, removeWorker
    case listSchedules, putSchedule, getSchedule, deleteSchedule, pauseSchedule, resumeSchedule,
        triggerSchedule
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
    case metricsHistory, clusterMetrics, workMetrics
    case root, help, helpTopic, problems, problem, openAPI, version, info
}

/// One entry of the route table. It is a class, because every request looks one up.
public final class RouteEntry: Sendable {
    /// What only the OpenAPI document needs.
    struct Documentation {
        /// The type that the query is parsed into, if any. Its fields give the parameter schemas.
        var queryType: (any FieldCodable.Type)?
        /// The schemas that differ from the parameter's usual one.
        var schemaOverrides: [Parameter: ParameterSchema] = [:]
        /// The error codes that don't follow from the route's permission and parameters.
        var specificErrors: [ProblemCode] = []
    }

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
    /// If not, the body may carry the parameters.
    let readsBody: Bool
    /// Set if the route reads, changes or deletes one setting.
    package let settingKind: Setting.Kind?
    /// The class of all the route's requests, unless their operation or their `wait` changes it.
    package let callClass: CallClass
    /// Whether the route only renews a lease, lock or claim that the client already holds.
    let isRenewal: Bool
    /// Whether the route concerns users, roles or tokens. These routes require authentication as soon as a
    /// user exists.
    public let isAuthRoute: Bool
    /// The route's ID; nil if the route is parsed by its own `planner` closure instead.
    let id: RouteID?
    let planner: Planner?
    let documentation: Documentation
    /// The names of ``parameters``.
    private let parameterNames: [[UInt8]]

    init(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter], id: RouteID? = nil, documentation: Documentation = Documentation(),
        planner: Planner? = nil
    ) {
        (self.name, self.method, self.pattern, self.id, self.planner) = (name, method, pattern, id, planner)
        self.authorization = authorization
        self.parameters = parameters + Parameter.presentation
        self.documentation = documentation
        parameterNames = self.parameters.map { Array($0.rawValue.utf8) }
        hasCapture = pattern.contains("{")
        readsBody = BodyParameters.exemptRoutes.contains(name)
        settingKind = Setting.Kind(method, pattern)
        callClass = RouteClassifier.callClass(method, pattern, authorization)
        isRenewal = RouteClassifier.onlyRenews(pattern)
        isAuthRoute = pattern == "/auth" || pattern.hasPrefix("/auth/")
    }

    /// Declares the error codes that are specific to this route.
    func errors(_ codes: ProblemCode...) -> RouteEntry {
        documented { $0.specificErrors += codes }
    }

    /// Declares that a parameter has other values on this route than usual.
    func parameter(_ parameter: Parameter, _ schema: ParameterSchema) -> RouteEntry {
        precondition(parameters.contains(parameter), "\(name) does not accept \(parameter)")
        return documented { $0.schemaOverrides[parameter] = schema }
    }

    /// Returns a copy with amended documentation.
    func documented(_ amend: (inout Documentation) -> Void) -> RouteEntry {
        var amended: Documentation = documentation
        amend(&amended)
        return RouteEntry(
            name, method, pattern, authorization, parameters.dropLast(Parameter.presentation.count), id: id,
            documentation: amended, planner: planner)
    }

    /// Returns the accepted parameter with this name.
    func parameter(named name: ArraySlice<UInt8>) -> Parameter? {
        parameterNames.firstIndex { $0.count == name.count && $0.elementsEqual(name) }.map { parameters[$0] }
    }

    /// Returns the values that a query parameter accepts on this route; nil if none are declared.
    package func schema(of parameter: Parameter) -> ParameterSchema? {
        if let declared = documentation.schemaOverrides[parameter] { return declared }
        // The server limits `wait` itself, whatever the field's rule allows.
        let derived = parameter == .wait ? nil : documentation.queryType.map { FieldSchemas(of: $0).schemas }
        return derived?[parameter.rawValue] ?? parameter.usualSchema
    }
}

extension RouteID {
    var index: RouteIndex { RouteIndex(number: Int(rawValue)) }
}

extension RouteEntry {
    static func route(
        _ id: RouteID, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter] = []
    ) -> RouteEntry { RouteEntry("\(id)", method, pattern, authorization, parameters, id: id) }

    /// The whole table. Entries with a ``RouteID`` come first, in the order of its cases.
    public static let all: [RouteEntry] =
        keyValue + watching + leases + tasks + jobs + participants + locks
        + nodes + probes + meta + queues + barriers + groups + backups + memberChanges + joining
        + namespaces + restores + placement + access + webUI + monitoring + verification + stopCheck + top
        + services + topics + subscribers + replies
}
