// The schema of each parameter of a route. An action's fields carry their own rules. Other handlers parse
// their parameters by hand, so their schemas are declared here, and ParameterSchemaTests checks every
// declaration against the handler.

import API
import Primitives
import Store

extension RouteEntry {
    /// Returns nil if the parameter has no declaration.
    func schema(of parameter: Parameter) -> ParameterSchema? {
        if let declared = RouteSchemas.schema(of: parameter, on: name) { return declared }
        // The server limits `wait` itself, whatever the field's rule allows.
        let derived = parameter == .wait ? nil : queryType.map { FieldSchemas(of: $0).schemas }
        return derived?[parameter.rawValue] ?? RouteSchemas.usualSchema(of: parameter)
    }

    /// The names of the path parameters, in order.
    var pathParameters: [String] {
        openAPIPath.split(separator: "/").filter { $0.hasPrefix("{") }.map {
            String($0.dropFirst().dropLast())
        }
    }

    /// OpenAPI has no syntax for a parameter that spans several segments.
    var openAPIPath: String { pattern.replacing("...}", with: "}") }
}

enum RouteSchemas {
    private typealias Schema = ParameterSchema

    private static let limits = HTTPAPI.Limits()
    private static let day: Int64 = 86_400_000
    private static let longestWait = Int64(limits.maximumWait.milliseconds)
    private static let longestTimeout = Int64(limits.maximumTimeout.milliseconds)
    private static let anyText = Schema.Kind.text(bytes: nil)
    private static let name = Schema.Kind.text(bytes: 1...Store.Limits.nameBytes)
    private static let leaseTTL = Schema.Kind.duration(1_000...day)
    private static let positive = Schema.Kind.integer(1...Int64.max)

    private static func count(upTo maximum: some BinaryInteger) -> Schema.Kind {
        .integer(1...Int64(maximum))
    }

    private static func integers(_ range: ClosedRange<UInt64>) -> Schema.Kind {
        .integer(Int64(range.lowerBound)...Int64(range.upperBound))
    }

    static func pathSchema(_ parameter: String) -> ParameterSchema {
        switch parameter {
        case "part": Schema(.integer(0...Int64.max), .required)
        case "user", "role": Schema(.text(bytes: 1...64), .required)
        case "queue", "schedule", "group", "worker", "barrier", "participant": Schema(name, .required)
        default: Schema(.text(bytes: 1...Int.max), .required)
        }
    }

    /// The schema that a parameter has on most routes.
    static func usualSchema(of parameter: Parameter) -> ParameterSchema? {
        switch parameter {
        case .meta, .history, .keys, .count, .ifAbsent, .prev, .mustExist, .all, .dryRun, .redirect,
            .keepLease,
            .hold, .uncertainty, .snapshot, .verbose, .full, .watch, .here, .explain, .pretty:
            Schema(.flag)
        case .move, .final: Schema(.boolean)
        case .enabled: Schema(.boolean, .required)
        case .prefix, .start, .end, .cursor, .fence, .lease, .from, .to, .id, .upto, .topic, .algorithm,
            .subject, .exclude, .node, .kind, .kinds, .labels, .user:
            Schema(anyText)
        case .resource: Schema(anyText, .required)
        case .minRevision, .after, .since: Schema(.revision)
        case .rev, .ifRevision, .revision: Schema(positive)
        case .at: Schema(.instant)
        case .consistency: Schema(.choice(["linearizable", "stale"]))
        case .or: Schema(.choice(["linearizable"]))
        case .forward: Schema(.choice(["never", "always"]))
        case .maxLag: Schema(.cappedDuration(0...Int64.max))
        case .timeout:
            Schema(
                .cappedDuration(1...longestTimeout),
                default: Schema.format(Int64(limits.timeout.milliseconds)))
        case .wait: Schema(.duration(0...longestWait))
        case .limit: Schema(count(upTo: limits.maximumPageCount), default: "\(limits.pageCount)")
        case .max: Schema(count(upTo: 1_000_000_000))
        case .key: Schema(.text(bytes: 1...limits.keyBytes))
        case .delimiter: Schema(.text(bytes: 1...64))
        case .sort: Schema(.choice(["key", "revision", "create", "version", "value"]), default: "key")
        case .order: Schema(.choice(["asc", "desc"]), default: "asc")
        case .op: Schema(.choice(["incr"]), .requiredButUndeclared)
        case .by: Schema(.integer(Int64.min...Int64.max), default: "1")
        case .keep: Schema(.integer(0...Int64.max))
        case .maxAge: Schema(.duration(HistoryBounds.ages))
        case .minRevisions, .maxRevisions: Schema(integers(HistoryBounds.revisions))
        case .maxBytes: Schema(integers(HistoryBounds.bytes))
        case .only: Schema(.choice(["put", "delete"]))
        case .bookmarks: Schema(.cappedDuration(100...3_600_000))
        case .ttl: Schema(leaseTTL, default: "30s")
        case .name, .owner: Schema(.text(bytes: 0...Store.Limits.nameBytes))
        case .onExpire: Schema(.choice(["delete", "release"]), default: "delete")
        case .onDisconnect: Schema(.choice(["expire", "revoke"]), default: "expire")
        case .lockDelay: Schema(.duration(0...Int64(limits.maximumLockDelay.milliseconds)), default: "0s")
        case .token: Schema(positive, .required)
        case .candidate, .worker: Schema(name, .required)
        case .value: Schema(.text(bytes: 0...Store.Limits.lockValueBytes))
        case .priority: Schema(.integer(0...1_000_000), default: "0")
        case .permits: Schema(count(upTo: Store.Limits.semaphorePermits), default: "1")
        case .channel: Schema(.text(bytes: 1...256))
        case .ack: Schema(.choice(["auto", "none"]), default: "none")
        case .abstraction: Schema(.choice(BroadcastAbstraction.allCases.map(\.rawValue)), .required)
        case .delivery: Schema(.choice(MessageDelivery.allCases.map(\.rawValue)))
        case .ordering: Schema(.choice(MessageOrdering.allCases.map(\.rawValue)), default: "none")
        case .scope: Schema(.choice(["all"]), default: "all")
        case .for: Schema(.duration(1...60_000), .requiredButUndeclared)
        case .state: Schema(.choice(TaskState.allCases.filter { $0 != .absent }.map(\.rawValue)))
        case .capacity:
            Schema(count(upTo: Store.Limits.workerCapacity), default: "\(Store.Limits.workerCapacity)")
        case .partition: Schema(.integer(0...Int64(Store.Limits.groupPartitions) - 1), .required)
        case .action: Schema(.choice(Permission.allowedValues), .required)
        default: nil
        }
    }

    /// The schema of a parameter on a route where it differs from the usual one.
    static func schema(of parameter: Parameter, on route: String) -> ParameterSchema? {
        switch parameter {
        case .wait: wait(on: route)
        case .ttl: ttl(on: route)
        default: other(parameter, on: route)
        }
    }

    private static func wait(on route: String) -> Schema? {
        switch route {
        case "getKey", "listKeys", "readInbox", "raftTransitions": Schema(.cappedDuration(0...longestWait))
        case "watch", "watchMany", "watchLock", "watchElection", "watchTasks", "streamInbox", "listEvents",
            "transitions", "state", "audit":
            Schema(.cappedDuration(0...Int64(limits.maximumStream.milliseconds)))
        case "acquireLock", "campaign", "acquireSemaphore":
            Schema(.duration(0...Int64(limits.maximumClaimWait.milliseconds)), default: "0s")
        case "sendMessage", "sendMessageTo": Schema(.choice(["ack"]))
        case "transferLeadership": Schema(.cappedDuration(1...longestTimeout))
        default: nil
        }
    }

    private static func ttl(on route: String) -> Schema? {
        switch route {
        case "putKey", "renewLease": Schema(leaseTTL)
        case "grantLease": Schema(leaseTTL, .required)
        case "registerWorker": Schema(.duration(1...Store.Limits.queueMilliseconds), default: "30s")
        case "sendMessage", "sendMessageTo": Schema(.duration(1...Int64(Store.Limits.messageMilliseconds)))
        case "publishEvent": Schema(.duration(1...day), default: "1h")
        case "setLinkFault", "partition": Schema(.duration(1...600_000))
        case "slowDisk": Schema(.duration(1...600_000), .requiredButUndeclared)
        default: nil
        }
    }

    private static func other(_ parameter: Parameter, on route: String) -> Schema? {
        switch (parameter, route) {
        case (.timeout, "verify"), (.timeout, "listSnapshots"), (.timeout, "makeSnapshot"),
            (.timeout, "getSnapshot"):
            Schema(.cappedDuration(1...longestTimeout), default: Schema.format(longestTimeout))
        case (.mode, "importKeys"): Schema(.choice(["upsert", "create"]), default: "upsert")
        case (.mode, "acquireLock"): Schema(.choice(["write", "read"]), default: "write")
        case (.from, "watch"), (.from, "watchMany"), (.from, "raftLog"): Schema(.pattern("^[1-9][0-9]*$"))
        case (.after, "transitions"), (.after, "watchTasks"), (.after, "state"), (.after, "audit"):
            Schema(.pattern("^[0-9a-f]+-[0-9]+$"))
        case (.after, "listEvents"), (.at, "readParticipantState"): Schema(anyText)
        case (.after, "getAssignment"): Schema(.integer(0...Int64.max))
        case (.id, "grantLease"): Schema(.text(bytes: 1...Store.Limits.leaseIDBytes))
        case (.meta, "grantLease"): Schema(.text(bytes: 0...4096))
        case (.value, "proclaim"): Schema(.text(bytes: 0...Store.Limits.lockValueBytes), .required)
        case (.permits, "putSemaphore"): Schema(count(upTo: Store.Limits.semaphorePermits), .required)
        case (.limit, "watchLock"), (.limit, "watchElection"): Schema(count(upTo: 100), default: "100")
        case (.limit, "peekQueue"): Schema(count(upTo: Store.Limits.receiveCount), default: "10")
        case (.max, "claimTasks"): Schema(count(upTo: Store.Limits.taskClaims), default: "1")
        case (.max, "readInbox"): Schema(count(upTo: 1_000), default: "10")
        case (.key, "sendMessage"), (.key, "sendMessageTo"): Schema(.text(bytes: 1...IdempotencyKey.maxBytes))
        case (.visibility, "extendMessage"):
            Schema(.duration(1...Store.Limits.queueMilliseconds), .requiredButUndeclared)
        case (.delay, "slowDisk"): Schema(.duration(1...10_000), .requiredButUndeclared)
        case (.token, "checkPartition"): Schema(.integer(0...Int64.max), .required)
        case (.token, _) where route.hasSuffix("Task") || route.hasSuffix("Part"):
            Schema(.integer(0...Int64.max), .requiredButUndeclared)
        default: nil
        }
    }
}
