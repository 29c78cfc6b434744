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

    static let getKey: RouteIndex = named("getKey")
    static let putKey: RouteIndex = named("putKey")
    static let deleteKey: RouteIndex = named("deleteKey")
    static let incrementKey: RouteIndex = named("incrementKey")
    static let leader: RouteIndex = named("leader")

    private static func named(_ name: String) -> RouteIndex {
        guard let index = all.first(where: { $0.entry.name == name }) else {
            preconditionFailure("there is no route \(name)")
        }
        return index
    }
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
    let properties: Properties
    /// Set if the route reads, changes or deletes one setting.
    package let settingKind: Setting.Kind?
    /// The class of all the route's requests, unless their operation or their `wait` changes it.
    package let callClass: CallClass
    /// Whether the route concerns users, roles or tokens. These routes require authentication as soon as a
    /// user exists. It follows from the path, so that no route can forget it.
    public let isAuthRoute: Bool
    /// Whether a write honours `If-Match` and `If-None-Match`.
    let takesPrecondition: Bool
    let planner: Planner
    let documentation: Documentation
    /// The names of ``parameters``.
    private let parameterNames: [[UInt8]]

    init(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter] = [], documentation: Documentation = Documentation(),
        properties: Properties = Properties(), planner: @escaping Planner
    ) {
        (self.name, self.method, self.pattern, self.planner) = (name, method, pattern, planner)
        self.authorization = authorization
        self.parameters = parameters + Parameter.presentation
        (self.documentation, self.properties) = (documentation, properties)
        parameterNames = self.parameters.map { Array($0.rawValue.utf8) }
        hasCapture = pattern.contains("{")
        settingKind = properties.setting?.kind
        isAuthRoute = pattern == "/auth" || pattern.hasPrefix("/auth/")
        callClass = properties.callClass ?? authorization.usualClass(of: method, isAuthRoute: isAuthRoute)
        takesPrecondition = settingKind != nil || properties.isConditional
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
        return copy(amended, properties)
    }

    /// Returns a copy with amended properties.
    func amended(_ amend: (inout Properties) -> Void) -> RouteEntry {
        var amended: Properties = properties
        amend(&amended)
        return copy(documentation, amended)
    }

    private func copy(_ documentation: Documentation, _ properties: Properties) -> RouteEntry {
        RouteEntry(
            name, method, pattern, authorization, parameters.dropLast(Parameter.presentation.count),
            documentation: documentation, properties: properties, planner: planner)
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

extension RouteEntry {
    /// The whole table. Of two routes that match a path, the earlier one counts.
    public static let all: [RouteEntry] = [
        keys, imports, compaction, transactions, diffs, watching, leases, requests, tasks, workers,
        schedules, jobs, participants, locks, snapshots, messages, inboxes, events, transitions, clocks,
        faults, nodes, probes, meta, queues, barriers, groups, backups, memberChanges, joining, namespaces,
        restores, placement, access, webUI, monitoring, verification, stopCheck, top, services, topics,
        subscribers, replies,
    ].flatMap(\.self)

    static let router: Router<RouteIndex> = Router(
        RouteIndex.all.map { HTTP.Route($0.entry.method, $0.entry.pattern, $0) })

    /// The routes by the first segment of their patterns.
    static let byRoot: [Substring: [RouteEntry]] = Dictionary(grouping: all) {
        $0.pattern.dropFirst().prefix { $0 != "/" }
    }
}
