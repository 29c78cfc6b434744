// What a route declares besides its path, permission and parameters. A route that declares nothing has the
// priority of its permission, is refused in namespaces, and is planned on the main thread.

import Admission
import HTTP
import Store

extension RouteEntry {
    struct Properties {
        var readsBody: Bool = false
        var rejectsIdempotencyKey: Bool = false
        var isConditional: Bool = false
        var setting: SettingRoute?
        var callClass: CallClass?
        var isRenewal: Bool = false
        var registers: Bool = false
        var isWatch: Bool = false
        var holdsOpen: Bool = false
        var isDiagnostic: Bool = false
        var isPlannedOnAnyThread: Bool = false
        var scope: RouteScope?
        var shardRule: ShardRule?
        var credential: BodyCredential?
        var auditSubject: AuditSubject?
    }

    // MARK: The request

    /// Declares that the route has a body of its own, which therefore cannot carry the parameters.
    func readingBody() -> RouteEntry { amended { $0.readsBody = true } }

    /// Declares that the route does not go through the log, and so cannot honour an idempotency key.
    func unlogged() -> RouteEntry { amended { $0.rejectsIdempotencyKey = true } }

    /// Declares that a write honours `If-Match` and `If-None-Match`, as those of settings always do.
    func conditional() -> RouteEntry { amended { $0.isConditional = true } }

    /// Declares that the body holds the client's credential.
    func carrying(_ credential: BodyCredential) -> RouteEntry { amended { $0.credential = credential } }

    /// Declares what the audit log must know about the route.
    func audited(as subject: AuditSubject) -> RouteEntry { amended { $0.auditSubject = subject } }

    // MARK: Priority

    /// Declares a class that does not follow from the route's permission.
    func priority(_ callClass: CallClass) -> RouteEntry { amended { $0.callClass = callClass } }

    /// Declares that the route only renews what the client already holds. It has priority and is not audited.
    func renewing() -> RouteEntry { priority(.renewal).amended { $0.isRenewal = true } }

    /// Declares that the route releases or completes what the client holds. It has a renewal's priority
    /// whatever its size, because a task's result can be large.
    func releasing() -> RouteEntry { priority(.renewal) }

    /// Declares that the route changes a registration, so its operation may be a renewal or a release.
    func registering() -> RouteEntry { amended { $0.registers = true } }

    // MARK: Namespaces

    /// Declares who serves the route under `/ns/NAME/`.
    func scope(_ scope: RouteScope) -> RouteEntry { amended { $0.scope = scope } }

    /// Declares which shards of a namespace serve the route.
    func sharded(_ rule: ShardRule) -> RouteEntry { amended { $0.shardRule = rule } }

    /// Declares that the lists of all shards are merged, in the order of this field of their items.
    func mergingShards(by nameField: String = "name") -> RouteEntry { sharded(.merged(by: nameField)) }

    /// Declares that a node that relays the response counts it as one of the client's watches.
    func countedAsWatch() -> RouteEntry { amended { $0.isWatch = true } }

    /// Declares that the response stays open even without `wait` or `hold`.
    func holdingOpen() -> RouteEntry { amended { $0.holdsOpen = true } }

    /// Declares that the route describes the replica, so one that has fallen behind still serves it. This
    /// takes effect if all routes with the same first segment declare it.
    func diagnostic() -> RouteEntry { amended { $0.isDiagnostic = true } }
}

/// Declarations for all routes of a resource. A route's own declaration takes precedence.
extension [RouteEntry] {
    func scope(_ scope: RouteScope) -> [RouteEntry] {
        map { $0.properties.scope == nil ? $0.scope(scope) : $0 }
    }

    func sharded(_ rule: ShardRule) -> [RouteEntry] {
        map { $0.properties.shardRule == nil ? $0.sharded(rule) : $0 }
    }

    /// Declares that the plans are small, and need neither the members nor a file. This takes effect if all
    /// routes with the same first segment declare it.
    func plannedOnAnyThread() -> [RouteEntry] { map { $0.amended { $0.isPlannedOnAnyThread = true } } }

    /// Declares that the routes with this pattern read, change or delete one setting. The fields are those of
    /// ``SettingRoute``. A POST to the same path, as to a queue, does not concern the setting.
    func setting(
        _ kind: Setting.Kind, at pattern: String, nameField: String? = "name", statusFields: [String] = []
    ) -> [RouteEntry] {
        precondition(contains { $0.pattern == pattern }, "there is no route \(pattern)")
        let setting: SettingRoute = SettingRoute(kind: kind, nameField: nameField, statusFields: statusFields)
        return map { $0.pattern == pattern && $0.method != .post ? $0.amended { $0.setting = setting } : $0 }
    }
}

/// Recognizes the requests for some resources by their first segment, which is cheaper than routing them.
struct PathRoots: Sendable {
    /// The segments with their slash, indexed by their first byte.
    private let prefixes: [[[UInt8]]]

    /// Selects the first segments whose routes all have a property.
    init(whereAll property: (RouteEntry.Properties) -> Bool) {
        let roots: [[UInt8]] = RouteEntry.byRoot.filter { $0.value.allSatisfy { property($0.properties) } }
            .map { Array("/\($0.key)".utf8) }
        prefixes = (0...UInt8.max).map { byte in roots.filter { $0.dropFirst().first == byte } }
    }

    func contains(_ request: HTTP.Request) -> Bool {
        request.path.count > 1 && prefixes[Int(request.path[1])].contains { request.path.starts(with: $0) }
    }
}
