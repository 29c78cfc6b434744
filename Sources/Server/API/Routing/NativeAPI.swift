// Converts HTTP requests to plans. Most go through the router. Single-key requests, which are almost all of a
// node's load, take a fast path to the same functions.

public import HTTP
public import Primitives

/// The HTTP API. It converts requests to plans and outcomes to responses, without doing any I/O.
public struct NativeAPI: Sendable {
    /// The API's configuration.
    public struct Settings: Sendable {
        /// This node's name.
        public var nodeName: String
        /// The URL that clients and peers reach this node at.
        public var advertisedURL: String
        /// The cluster's name.
        public var clusterName: String
        /// The program's version.
        public var version: String
        /// Origins of web pages that may use the API, as in `https://ops.example`; `*` allows all.
        public var corsOrigins: [String] = []
        /// The allowed `Host` names, without ports; empty allows any. IP addresses, `localhost` and the
        /// advertised host are always allowed.
        public var allowedHosts: [String] = []
        /// The names of the nodes, which participants may not use.
        public var memberNames: [String] = []
        /// The algorithms that the node runs, for `GET /spec`.
        public var algorithms: [AlgorithmSpecification] = []
        /// The size and time limits.
        public var limits = Limits()

        /// Creates settings with default values.
        public init(nodeName: String, advertisedURL: String, clusterName: String, version: String) {
            self.nodeName = nodeName
            self.advertisedURL = advertisedURL
            self.clusterName = clusterName
            self.version = version
        }
    }

    /// The size and time limits for requests.
    public struct Limits: Sendable {
        /// The longest key, in bytes.
        public var keyBytes = 4096
        /// The longest value, in bytes.
        public var valueBytes = 3 << 19
        /// The maximum number of puts in one import command.
        public var batchCount = 128
        /// The maximum size of the keys and values in one import command, unless a single put is larger.
        public var batchBytes = 1 << 20
        /// The default request timeout.
        public var timeout = Instant.Span.seconds(5)
        /// The maximum request timeout.
        public var maximumTimeout = Instant.Span.seconds(60)
        /// The maximum wait of a long poll.
        public var maximumWait = Instant.Span.seconds(600)
        /// The maximum `wait` of a stream.
        public var maximumStream = Instant.Span.seconds(86_400)
        /// The maximum lock delay, during which a lock is unavailable after its holder's lease expires.
        public var maximumLockDelay = Instant.Span.seconds(60)
        /// The maximum wait for a lock, leadership or permits.
        public var maximumClaimWait = Instant.Span.seconds(86_400)
        /// The default page size.
        public var pageCount = 100
        /// The maximum page size.
        public var maximumPageCount = 10_000
        /// A page ends early when its keys and values reach this size, because it is built in memory.
        public var pageBytes = Int.max
        /// The maximum number of keys in a listing that is sorted by anything but the key.
        public var sortedCount = 100_000
        /// Listings with more bytes than this are rendered off the event loop.
        public var promptBytes = 512 << 10
        /// Listings that scan more keys than this are rendered off the event loop.
        public var promptKeys = 10_000
        /// The longest body of a message between nodes, in bytes.
        public var messageBytes = 64 << 10
        /// The maximum number of messages in one request.
        public var messageCount = 1_000
        /// The maximum memory for verifying an imported password hash, in bytes.
        public var passwordHashBytes = Int.max
        /// Creates the default limits.
        public init() {}
    }

    /// The API's immutable state. It is boxed because the API value is copied several times per request.
    private final class Rules: Sendable {
        let settings: Settings
        let hosts: HostRules
        let router: Router<RoutePlace>

        init(_ settings: Settings, _ hosts: HostRules, _ router: Router<RoutePlace>) {
            (self.settings, self.hosts, self.router) = (settings, hosts, router)
        }
    }

    private var rules: Rules

    /// The API's configuration.
    public var settings: Settings { rules.settings }
    var hosts: HostRules { rules.hosts }

    /// Creates the API and its router.
    public init(settings: Settings) {
        let routes = RouteEntry.all.enumerated().map { place, entry in
            HTTP.Route(entry.method, entry.pattern, RoutePlace(number: place))
        }
        rules = Rules(settings, HostRules(settings), Router(routes))
    }

    /// Updates the names of the cluster's members.
    public mutating func follow(members: [String]) {
        var settings = settings
        settings.memberNames = members
        rules = Rules(settings, rules.hosts, rules.router)
    }

    /// Returns the plan for a request. The plan takes over the body, which is not read again.
    public func plan(for request: HTTP.Request) -> Plan { planAndRoute(for: request).plan }

    /// Like ``plan(for:)``, but also returns the matched route for metrics, or nil if none matched.
    ///
    /// With `defersBody`, a request whose body would have to be parsed gets ``Plan/deferred(_:)``.
    public func planAndRoute(
        for request: HTTP.Request, defersBody: Bool = false
    ) -> (plan: Plan, route: RoutePlace?) {
        var traits = RequestTraits()
        var route: RoutePlace?
        do {
            let plan = try plan(for: request, defersBody: defersBody, traits: &traits, route: &route)
            // Requests with other methods were checked before their bodies were parsed.
            if request.method.isSafe, plan.hasSideEffects { try hosts.rejectCrossSite(request) }
            return (plan, route)
        } catch {
            return (.answer(early(error, traits: traits)), route)
        }
    }

    private func plan(
        for request: HTTP.Request, defersBody: Bool, traits: inout RequestTraits, route: inout RoutePlace?
    ) throws(Problem) -> Plan {
        traits.read(from: request)
        try hosts.check(request, traits: &traits)
        if let shortcut = keyRoute(of: request) {
            route = shortcut
            guard let key = Percent.decode(request.path[4...]) else {
                throw Problem(.badKey, "the path is wrongly percent-encoded")
            }
            return try plan(shortcut, capture: key, request: request, traits: &traits)
        }
        switch rules.router.match(request.method, request.path) {
        case .found(let match, let captures):
            route = match.handler
            if !request.body.isEmpty, !request.method.isSafe {
                try limitAnonymousBody(of: request, on: match.handler.entry)
                if defersBody { return .deferred(match.handler) }
            }
            let hasCapture = match.handler.entry.hasCapture
            return try plan(
                match.handler, capture: hasCapture ? captures.first : [],
                second: hasCapture ? captures.second : nil, request: request, traits: &traits)
        case .options(let allow):
            let isOfBrowser = request.field("access-control-request-method") != nil
            if !isOfBrowser, case .found(let match, _) = rules.router.match(.get, request.path),
                match.handler == RouteID.leader.place
            {
                route = match.handler
                return try plan(match.handler, capture: [], request: request, traits: &traits)
            }
            return .answer(options(allow, request: request, traits: traits))
        case .methodNotAllowed(let allow):
            let path = readable(request.path)
            var problem = Problem(
                .methodNotAllowed, "\(path) supports \(allow), not \(request.method.name)")
            problem.allow = allow
            throw problem
        case .notFound:
            throw Problem(.noSuchRoute, "there is no route for \(readable(request.path)); see / for examples")
        case .malformed: throw Problem(.badRequest, "the path is wrongly percent-encoded")
        }
    }

    /// Returns the route of a single-key request without using the router; nil for all other requests.
    private func keyRoute(of request: HTTP.Request) -> RoutePlace? {
        let path = request.path
        guard path.count >= 4, path[0] == UInt8(ascii: "/"), path[1] == UInt8(ascii: "k"),
            path[2] == UInt8(ascii: "v"), path[3] == UInt8(ascii: "/")
        else { return nil }
        switch request.method {
        case .get, .head: return RouteID.getKey.place
        case .put: return RouteID.putKey.place
        case .delete: return RouteID.deleteKey.place
        case .post: return RouteID.incrementKey.place
        case .patch, .options, .trace, .connect: return nil
        }
    }

    /// Returns the first path capture of a routed request, if any.
    func capture(of request: HTTP.Request, on entry: RouteEntry) -> [UInt8]? {
        guard entry.hasCapture else { return nil }
        if keyRoute(of: request) != nil { return Percent.decode(request.path[4...]) }
        return captures(of: request.path, on: entry)?.first
    }

    /// Returns the path's captures for `entry`; nil if the path does not match.
    func captures(of path: [UInt8], on entry: RouteEntry) -> Captures? {
        guard case .found(_, let captures) = rules.router.match(entry.method, path) else { return nil }
        return captures
    }

    private func plan(
        _ place: RoutePlace, capture: [UInt8], second: [UInt8]? = nil, request: HTTP.Request,
        traits: inout RequestTraits
    ) throws(Problem) -> Plan {
        let entry = place.entry
        let parameters = try accept(request, on: entry, traits: &traits)
        let asked = Asked(
            request: request, capture: capture, second: second, parameters: parameters, traits: traits)
        if let planning = entry.planning { return try planning(self, asked) }
        guard let route = entry.id else { preconditionFailure("\(entry.pattern) has no handler") }
        switch route {
        case .getKey: return try planGet(asked)
        case .putKey: return try planPut(asked)
        case .deleteKey: return try planDelete(asked)
        case .incrementKey: return try planIncrement(asked)
        case .listKeys: return try planList(asked)
        case .importKeys: return try planImport(asked)
        case .deleteKeys: return try planDeleteRange(asked)
        case .compact: return try planCompact(asked)
        case .transact: return try planTransaction(asked)
        case .compareKeys: return try planDifference(asked)
        case .compaction: return try planCompaction(asked)
        case .changeCompaction: return try planChangeCompaction(asked)
        case .listLeases, .getLease: return try planLeases(asked)
        case .grantLease: return try planGrantLease(asked)
        case .renewLease: return try planRenewLease(asked)
        case .holdLease: return try planHoldLease(asked)
        case .revokeLease: return try planRevokeLease(asked)
        case .getRequest: return try planRequest(asked)
        case .cancelRequest: return try planCancelRequest(asked)
        case .watch: return try planWatch(asked)
        case .watchMany: return try planWatches(asked)
        case .listTasks, .getTask, .listWorkers, .listSchedules, .getSchedule:
            return try planTasks(route, asked)
        case .putSchedule: return try planPutSchedule(asked)
        case .deleteSchedule: return try planDeleteSchedule(asked)
        case .addTask: return try planAddTask(asked)
        case .claimTasks: return try planClaimTasks(asked)
        case .cancelTask: return try planCancelTask(asked)
        case .heartbeatTask, .progressTask, .completeTask, .failTask, .releaseTask:
            return try planTaskReport(route, asked)
        case .registerWorker: return try planRegisterWorker(asked)
        case .removeWorker: return try planRemoveWorker(asked)
        case .listJobs, .getJob: return try planJobs(route, asked)
        case .beginJob: return try planBeginJob(asked)
        case .claimPart: return try planClaimPart(asked)
        case .completePart, .heartbeatPart, .failPart, .releasePart: return try planPartReport(route, asked)
        case .cancelJob: return try planCancelJob(asked)
        case .listParticipants, .getParticipant: return try planParticipants(asked)
        case .registerParticipant: return try planRegisterParticipant(asked)
        case .removeParticipant: return try planRemoveParticipant(asked)
        case .listLocks, .getLock, .breakLock, .acquireLock, .renewLock, .releaseLock, .checkLock,
            .watchLock, .listElections, .getElection, .campaign, .proclaim, .renewLeadership, .resign,
            .watchElection, .listSemaphores, .getSemaphore, .putSemaphore, .deleteSemaphore,
            .acquireSemaphore, .renewSemaphore, .releaseSemaphore:
            return try planSeat(route, asked)
        case .sendMessage: return try planMessage(asked)
        case .sendMessageTo: return try planMessageTo(asked)
        case .showMessage: return .messageRecord(try messageName(asked), asked.traits)
        case .broadcast: return try planBroadcast(asked)
        case .publishEvent, .listEvents, .showEvent: return try planEvents(route, asked)
        case .specifications, .specification: return .answer(try specification(route, asked))
        case .transitions: return try planTransitions(asked)
        case .watchTasks: return try planWatchTasks(asked)
        case .transferLeadership: return try planTransfer(asked)
        case .root, .help, .helpTopic, .problems, .problem, .openAPI, .version, .info:
            return .answer(try meta(route, asked))
        case .compareClocks: return .answer(try compareClocks(asked))
        case .listFaults, .setLinkFault, .partition, .pauseNode, .slowDisk, .healFaults, .healFault:
            return .fault(try planFault(route, asked))
        case .state: return try planState(asked)
        case .stepParticipant, .snapshotState: return .local(try planLocal(route, asked))
        case .doctor, .gossip, .detector, .clock, .clockNow, .clockSkew, .tickClock, .observeClock,
            .readInbox,
            .streamInbox, .acknowledgeInbox, .readParticipantState, .writeParticipantState, .cluster,
            .members, .member, .leader, .raft, .raftLog, .raftTransitions, .livez, .livezCheck, .readyz,
            .readyzCheck, .startupz, .startupzCheck, .health, .metrics:
            return .local(try planLocal(route, asked))
        }
    }
}

/// A validated request, with its path captures and parsed parameters.
struct Asked {
    let request: HTTP.Request
    /// The first path capture; empty if the route has none.
    let capture: [UInt8]
    /// The second path capture, if any.
    let second: [UInt8]?
    let parameters: Parameters
    let traits: RequestTraits

    /// Returns the first capture as a name, which must be UTF-8 without control characters.
    func name(_ what: String) throws(Problem) -> String { try name(what, capture) }

    /// Returns the second capture as a name.
    func secondName(_ what: String) throws(Problem) -> String { try name(what, second ?? []) }

    private func name(_ what: String, _ bytes: [UInt8]) throws(Problem) -> String {
        guard let name = String(checked: bytes[...]),
            name.utf8.allSatisfy({ $0 >= 32 && $0 != 127 })
        else { throw Problem(.badRequest, "the \(what) must be UTF-8 without control characters") }
        return name
    }

    /// The path and query as they were sent.
    var target: [UInt8] {
        request.query.isEmpty ? request.path : request.path + [UInt8(ascii: "?")] + request.query
    }
}
