import API
import CLISupport
import HTTP
import JSON
import ParleyClient
import Platform
import Primitives
import Store

/// Parses requests with the server's own code, so that its rules and defaults are not repeated here.
enum ServerRules {
    private static let api: HTTPAPI = {
        var settings: HTTPAPI.Settings = HTTPAPI.Settings(
            nodeName: "localhost", advertisedURL: "http://localhost", clusterName: "", version: parleyVersion)
        settings.timeZoneFile = TimeZoneDatabase.file(named:)
        return HTTPAPI(settings: settings)
    }()

    /// Returns the write that a node would propose; nil if it would reject the settings. Settings with the
    /// same meaning have equal operations.
    static func operation(_ id: ResourceID, _ settings: Tree) -> Store.Operation? {
        switch api.plan(for: request(id, settings)) {
        case .write(let plan): plan.operation(at: .zero)
        case .secret(let plan): try? plan.write(SecretPlan.Secrets()).operation(at: .zero)
        default: nil
        }
    }

    static func validate(_ resource: Resource) throws {
        guard case .response(let response) = api.plan(for: request(resource.id, resource.settings)) else {
            return
        }
        let problem: JSONValue = try JSONValue(parsing: response.body)
        throw resource.failure(
            problem.text("detail") ?? "", field: problem["errors"]?[0]?.text("field") ?? "")
    }

    /// Rejects what a namespace with shards cannot hold.
    static func validate(_ resource: Resource, sharding: Sharding) throws {
        let router: ShardRouter = ShardRouter(resource.id.namespace, sharding, api: api)
        if sharding.count > 1,
            case .rejected(let problem) = router.route(request(resource.id, resource.settings))
        {
            guard resource.id.kind == .queue else { throw resource.failure(problem.detail) }
            throw resource.failure(
                "choose a dead_letter name on the queue's shard: \(problem.detail)", field: "dead_letter")
        }
    }

    private static func request(_ id: ResourceID, _ settings: Tree) -> HTTP.Request {
        let put: ParleyRequest = id.put(settings)
        let body: [UInt8] = put.body ?? []
        // Without it, an empty value counts as a forgotten one.
        let length: (name: String, value: String) = ("Content-Length", "\(body.count)")
        return HTTP.Request(method: .put, target: put.target, fields: put.headers + [length], body: body)
    }
}
