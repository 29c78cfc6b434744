// Parses HTTP requests into ``Plan`` values, which describe the work that the node must do. Most routes are
// matched by the router. Single-key requests, which are almost all of a node's load, skip the router but use
// the same parsing functions.

import Admission
public import HTTP
public import Primitives
import Store

/// The HTTP API. It parses requests into ``Plan`` values and renders their outcomes as responses, without
/// doing any I/O.
public struct HTTPAPI: Sendable {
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
        /// The names of the cluster's nodes. A participant (a named client process) may not register under
        /// one of these names.
        public var memberNames: [String] = []
        /// The algorithms that the node runs, for `GET /spec`.
        public var algorithms: [AlgorithmSpecification] = []
        /// The path under which the API is served, such as `/ns/orders`; nil in the default namespace.
        public var pathPrefix: String?
        /// The size and time limits.
        public var limits = Limits()
        /// Whether the node has a DNS port without a list of public services.
        package var hasUnpublishedDNS: Bool = false
        /// Returns the TZif file of a time zone, or nil if the zone is unknown.
        package var timeZoneFile: @Sendable (String) -> [UInt8]? = { _ in nil }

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
        public var keyBytes: Int = SizeLimits.keyBytes
        /// The longest value, in bytes.
        public var valueBytes: Int = SizeLimits.valueBytes
        /// The longest value of an import, which must take whatever the etcd API can store.
        public var importedValueBytes: Int = SizeLimits.valueBytes
        /// The maximum number of puts in one import command.
        public var batchCount = 128
        /// The maximum size of the keys and values in one import command, unless a single put is larger.
        public var batchBytes = 1 << 20
        /// The default request timeout.
        public var timeout = Instant.TimeAmount.seconds(5)
        /// The maximum request timeout.
        public var maximumTimeout = Instant.TimeAmount.seconds(60)
        /// The maximum wait of a long poll.
        public var maximumWait = Instant.TimeAmount.seconds(600)
        /// The maximum `wait` of a stream.
        public var maximumStream = Instant.TimeAmount.seconds(86_400)
        /// The maximum lock delay, during which a lock is unavailable after its holder's lease expires.
        public var maximumLockDelay = Instant.TimeAmount.seconds(60)
        /// The maximum time that a request may wait to acquire a lock, win an election or get semaphore
        /// permits.
        public var maximumClaimWait = Instant.TimeAmount.seconds(86_400)
        /// The default page size.
        public var pageCount = 100
        /// The maximum page size.
        public var maximumPageCount = 10_000
        /// A page ends early when its keys and values reach this many bytes. This bounds the memory used to
        /// build the page.
        public var pageBytes = Int.max
        /// The maximum number of keys in a listing that is sorted by anything but the key.
        public var sortedCount = 100_000
        /// Listings with more bytes than this are rendered off the event loop.
        public var maxInlineBytes = 512 << 10
        /// Listings that scan more keys than this are rendered off the event loop.
        public var maxInlineKeys = 4_096
        /// The longest body of a message between nodes, in bytes.
        public var messageBytes = 64 << 10
        /// The maximum number of messages in one request.
        public var messageCount = 1_000
        /// The maximum memory for verifying an imported password hash, in bytes.
        public var passwordHashBytes = Int.max
        /// Creates the default limits.
        public init() {}
    }

    /// The API's immutable state. It is a class so that `HTTPAPI`, which is copied several times per request,
    /// is cheap to copy.
    private final class Storage: Sendable {
        let settings: Settings
        let origins: OriginRules
        let router: Router<RouteIndex>

        init(_ settings: Settings, _ origins: OriginRules, _ router: Router<RouteIndex>) {
            (self.settings, self.origins, self.router) = (settings, origins, router)
        }
    }

    private static let dataRoots: PathRoots = PathRoots(whereAll: \.isPlannedOnAnyThread)

    private var storage: Storage

    /// The API's configuration.
    public var settings: Settings { storage.settings }
    var origins: OriginRules { storage.origins }

    /// Creates the API.
    public init(settings: Settings) {
        storage = Storage(settings, OriginRules(settings), RouteEntry.router)
    }

    /// Returns the API whose links lead into a namespace or shard.
    package func inNamespace(_ name: String) -> HTTPAPI {
        var (api, settings): (HTTPAPI, Settings) = (self, settings)
        settings.pathPrefix = "/ns/\(name)"
        api.storage = Storage(settings, storage.origins, storage.router)
        return api
    }

    /// Updates the names of the cluster's members.
    public mutating func update(members: [String]) {
        var settings = settings
        settings.memberNames = members
        storage = Storage(settings, storage.origins, storage.router)
    }

    /// Parses a request into the work that the node must do. The returned ``Plan`` takes over the request
    /// body, which is not read again.
    public func plan(for request: HTTP.Request) -> Plan { planAndRoute(for: request).plan }

    /// Like ``plan(for:)``, but also returns the matched route for metrics, or nil if none matched.
    ///
    /// If `defersBody` is set, the request body is not parsed, and a request that needs it returns
    /// ``Plan/deferred(_:)``.
    public func planAndRoute(
        for request: HTTP.Request, defersBody: Bool = false
    ) -> (plan: Plan, route: RouteIndex?) {
        var traits = RequestTraits()
        var route: RouteIndex?
        do {
            let plan = try plan(for: request, defersBody: defersBody, traits: &traits, route: &route)
            // Some requests with a safe method such as GET have side effects, so reject those too if they are
            // cross-site. Other methods were checked before the body was parsed.
            if request.method.isSafe, plan.hasSideEffects { try origins.rejectCrossSite(request) }
            return (plan, route)
        } catch {
            return (.response(earlyResponse(suggestingCall(error, for: request), traits: traits)), route)
        }
    }

    /// Whether any thread may plan a request: the plan is small, and needs neither the members nor a file.
    public func isDataRequest(_ request: HTTP.Request) -> Bool {
        request.hasPathPrefix("/kv") || Self.dataRoots.contains(request)
    }

    private func plan(
        for request: HTTP.Request, defersBody: Bool, traits: inout RequestTraits, route: inout RouteIndex?
    ) throws(Problem) -> Plan {
        traits.read(from: request)
        try origins.check(request, traits: &traits)
        if let shortcut = keyRoute(of: request) {
            route = shortcut
            guard let key = PercentEncoding.decode(request.path[4...]) else {
                throw Problem(.badKey, "the path is wrongly percent-encoded")
            }
            return try plan(shortcut, capture: key, request: request, traits: &traits)
        }
        switch storage.router.match(request.method, request.path) {
        case .found(let match, let captures):
            route = match.handler
            if !request.body.isEmpty, !request.method.isSafe {
                try limitAnonymousBody(of: request, on: match.handler.entry)
                if defersBody { return .deferred(match.handler) }
            }
            let hasCapture = match.handler.entry.hasCapture
            if request.method == .put || request.method == .patch,
                let setting = match.handler.entry.properties.setting
            {
                let name: [UInt8] = hasCapture ? captures.first : []
                var reduced: HTTP.Request = request
                reduced.body = setting.settings(in: request.body, of: name) ?? request.body
                return try plan(match.handler, capture: name, request: reduced, traits: &traits)
            }
            return try plan(
                match.handler, capture: hasCapture ? captures.first : [],
                second: hasCapture ? captures.second : nil, request: request, traits: &traits)
        case .options(let allow):
            let isPreflight = request.field("access-control-request-method") != nil
            if !isPreflight, case .found(let match, _) = storage.router.match(.get, request.path),
                match.handler == .leader
            {
                route = match.handler
                return try plan(match.handler, capture: [], request: request, traits: &traits)
            }
            return .response(options(allow, request: request, traits: traits))
        case .methodNotAllowed(let allow):
            let path = readable(request.path)
            var problem = Problem(
                .methodNotAllowed, "\(path) supports \(allow), not \(request.method.name)")
            problem.allow = allow
            throw problem
        case .notFound:
            if let problem = Problem(misdirectedConsulRequest: request) { throw problem }
            throw Problem(.noSuchRoute, "there is no route for \(readable(request.path)); see / for examples")
        case .malformed: throw Problem(.badRequest, "the path is wrongly percent-encoded")
        }
    }

    /// Returns the route of a single-key request without using the router; nil for all other requests.
    private func keyRoute(of request: HTTP.Request) -> RouteIndex? {
        guard request.hasPathPrefix("/kv/") else { return nil }
        switch request.method {
        case .get, .head: return .getKey
        case .put: return .putKey
        case .delete: return .deleteKey
        case .post: return .incrementKey
        case .patch, .options, .trace, .connect: return nil
        }
    }

    /// Returns the value of the first placeholder in the route's path pattern, such as `{queue}`; nil if
    /// there is none.
    func capture(of request: HTTP.Request, on entry: RouteEntry) -> [UInt8]? {
        guard entry.hasCapture else { return nil }
        if keyRoute(of: request) != nil { return PercentEncoding.decode(request.path[4...]) }
        return captures(of: request.path, on: entry)?.first
    }

    /// Finds a request's route without parsing the request.
    package func route(of request: HTTP.Request) -> RouteIndex? {
        if let shortcut = keyRoute(of: request) { return shortcut }
        guard case .found(let match, _) = storage.router.match(request.method, request.path) else {
            return nil
        }
        return match.handler
    }

    func hasRoute(_ method: HTTP.Method, _ path: [UInt8]) -> Bool {
        if case .found = storage.router.match(method, path) { true } else { false }
    }

    /// Returns the values of the placeholders in the route's path pattern; nil if the path does not match.
    func captures(of path: [UInt8], on entry: RouteEntry) -> Captures? {
        guard case .found(_, let captures) = storage.router.match(entry.method, path) else { return nil }
        return captures
    }

    private func plan(
        _ routeIndex: RouteIndex, capture: [UInt8], second: [UInt8]? = nil, request: HTTP.Request,
        traits: inout RequestTraits
    ) throws(Problem) -> Plan {
        let entry = routeIndex.entry
        if !entry.properties.readsBody, !request.body.isEmpty {
            var moved: HTTP.Request = request
            try BodyParameters.move(in: &moved, on: entry)
            return try plan(routeIndex, capture: capture, second: second, request: moved, traits: &traits)
        }
        let parameters = try accept(request, on: entry, traits: &traits)
        let requestContext = RequestContext(
            http: request, capture: capture, second: second, parameters: parameters, traits: traits,
            settingKind: entry.settingKind)
        return try entry.planner(self, requestContext)
    }
}

/// A validated request, with its path captures and parsed parameters.
struct RequestContext {
    let http: HTTP.Request
    /// The value of the first placeholder in the route's path pattern, such as `{queue}`; empty if the route
    /// has none.
    let capture: [UInt8]
    /// The value of the second placeholder in the route's path pattern, if any.
    let second: [UInt8]?
    let parameters: Parameters
    let traits: RequestTraits
    var settingKind: Setting.Kind?

    /// Returns the first path placeholder's value as a name, which must be UTF-8 without control characters.
    /// `what` describes it in the error message.
    func name(_ what: String) throws(Problem) -> String { try name(what, capture) }

    /// Returns the second path placeholder's value as a validated name. `what` describes it in the error
    /// message.
    func secondName(_ what: String) throws(Problem) -> String { try name(what, second ?? []) }

    private func name(_ what: String, _ bytes: [UInt8]) throws(Problem) -> String {
        guard let name = String(checked: bytes[...]),
            name.utf8.allSatisfy({ $0 >= 32 && $0 != 127 })
        else { throw Problem(.badRequest, "the \(what) must be UTF-8 without control characters") }
        return name
    }

    /// The path and query as they were sent.
    var target: [UInt8] {
        http.query.isEmpty ? http.path : http.path + [UInt8(ascii: "?")] + http.query
    }
}
