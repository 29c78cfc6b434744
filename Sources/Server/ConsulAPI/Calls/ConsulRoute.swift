import HTTP
import Primitives

/// An endpoint below `/v1`. One whose path ends in a slash takes the whole rest of the path as its argument.
package enum ConsulRoute: String, CaseIterable, Sendable {
    case key = "kv/"
    case transaction = "txn"
    case createSession = "session/create"
    case renewSession = "session/renew/"
    case destroySession = "session/destroy/"
    case session = "session/info/"
    case sessions = "session/list"
    case nodeSessions = "session/node/"
    case leader = "status/leader"
    case peers = "status/peers"
    case agent = "agent/self"
    case datacenters = "catalog/datacenters"
    case serviceHealth = "health/service/"
    case serviceChecks = "health/checks/"
    case nodeChecks = "health/node/"
    case checksInState = "health/state/"
    case catalogServices = "catalog/services"
    case catalogService = "catalog/service/"
    case catalogNodes = "catalog/nodes"
    case catalogNode = "catalog/node/"
    case catalogRegister = "catalog/register"
    case catalogDeregister = "catalog/deregister"
    case registerService = "agent/service/register"
    case deregisterService = "agent/service/deregister/"
    case maintenance = "agent/service/maintenance/"
    case agentService = "agent/service/"
    case agentServices = "agent/services"
    case agentChecks = "agent/checks"
    case registerCheck = "agent/check/register"
    case deregisterCheck = "agent/check/deregister/"
    case passCheck = "agent/check/pass/"
    case warnCheck = "agent/check/warn/"
    case failCheck = "agent/check/fail/"
    case updateCheck = "agent/check/update/"
    case hostMaintenance = "agent/maintenance"
    case agentMembers = "agent/members"
    case agentHealthByID = "agent/health/service/id/"
    case agentHealthByName = "agent/health/service/name/"
    case nodeServices = "catalog/node-services/"
    case connectHealth = "health/connect/"
    case connectCatalog = "catalog/connect/"
    /// The path `/`, which health checks request.
    case root

    /// The first match applies.
    private static let paths = allCases.filter { $0 != .root }.map {
        (route: $0, path: Array("/v1/\($0.rawValue)".utf8))
    }

    /// Whether Consul's agent serves the route from its own state.
    var isAgentRead: Bool { rawValue.hasPrefix("agent/") }

    /// Returns whether the route implements a parameter that other routes refuse.
    func supports(_ parameter: String) -> Bool {
        switch self {
        case .serviceHealth, .catalogService, .connectHealth, .connectCatalog:
            parameter == "filter" || parameter == "peer"
        case .serviceChecks, .nodeChecks, .checksInState, .catalogServices, .catalogNodes, .catalogNode,
            .nodeServices, .agentServices, .agentChecks:
            parameter == "filter"
        case .agentMembers: parameter == "segment"
        default: false
        }
    }

    private func allows(_ method: Method) -> Bool {
        switch self {
        case .key: method == .get || method == .put || method == .delete
        case .transaction, .createSession, .renewSession, .destroySession, .catalogRegister,
            .catalogDeregister,
            .registerService, .deregisterService, .maintenance, .registerCheck, .deregisterCheck, .passCheck,
            .warnCheck, .failCheck, .updateCheck, .hostMaintenance:
            method == .put
        default: method == .get
        }
    }

    static func match(_ request: Request) throws(ConsulError) -> (ConsulRoute, argument: [UInt8]) {
        for (route, path) in paths
        where path.last == UInt8(ascii: "/") ? request.path.starts(with: path) : request.path == path {
            guard route.allows(request.method) else {
                throw ConsulError(405, "method \(request.method.name) not allowed")
            }
            return (route, PercentEncoding.decode(request.path[path.count...]) ?? [])
        }
        if request.method == .get, request.path.elementsEqual("/".utf8) { return (.root, []) }
        guard request.path.starts(with: "/v1/".utf8) else {
            throw ConsulError(404, "this port serves Consul's HTTP API, below /v1/")
        }
        // Clients would take 404 for an empty result.
        throw ConsulError(501, "Parley does not support \(quoted(request.path))")
    }
}
