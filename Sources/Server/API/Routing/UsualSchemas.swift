// The parameter schemas that several routes share.

import Primitives
import Store

private let limits = HTTPAPI.Limits()

extension ParameterSchema.Kind {
    static let anyText = text(bytes: nil)
    static let name = text(bytes: 1...Store.Limits.nameBytes)
    static let positive = integer(1...Int64.max)
    static let nonNegative = integer(0...Int64.max)
    static let leaseTTL = duration(1_000...86_400_000)
    static let timeout = cappedDuration(1...Int64(limits.maximumTimeout.milliseconds))

    static func count(upTo maximum: some BinaryInteger) -> Self { .integer(1...Int64(maximum)) }

    static func integers(_ range: ClosedRange<UInt64>) -> Self {
        .integer(Int64(range.lowerBound)...Int64(range.upperBound))
    }
}

extension ParameterSchema {
    /// The `wait` of a long poll that shortens a longer value instead of rejecting it.
    static let cappedWait = Self(.cappedDuration(0...Int64(limits.maximumWait.milliseconds)))
    static let streamDuration = Self(.cappedDuration(0...Int64(limits.maximumStream.milliseconds)))
    /// The `wait` for a lock, an election or a semaphore.
    static let acquireWait = Self(.duration(0...Int64(limits.maximumClaimWait.milliseconds)), default: "0s")
    /// The `timeout` of a slow operation, which defaults to the maximum.
    static let longTimeout = Self(.timeout, default: format(Int64(limits.maximumTimeout.milliseconds)))
    /// The first revision or log index to return.
    static let startPosition = Self(.pattern("^[1-9][0-9]*$"))
    /// The position after which a stream of one node resumes.
    static let streamPosition = Self(.pattern("^[0-9a-f]+-[0-9]+$"))
    /// The token of a claimed task or job part.
    static let claimToken = Self(.nonNegative, .requiredButUndeclared)

    /// The schema of the path parameter `{name}`.
    package static func path(_ name: String) -> Self {
        switch name {
        case "part": .init(.nonNegative, .required)
        case "service": .init(.text(bytes: 1...63), .required)
        case "instance": .init(.name, .required)
        case "user", "role": .init(.text(bytes: 1...64), .required)
        case "queue", "schedule", "group", "worker", "barrier", "participant", "subscriber":
            .init(.name, .required)
        default: .init(.text(bytes: 1...Int.max), .required)
        }
    }
}

extension Parameter {
    /// The schema on routes that declare no other; nil if every route declares its own.
    package var usualSchema: ParameterSchema? {
        switch self {
        case .meta, .history, .keys, .count, .ifAbsent, .prev, .mustExist, .all, .dryRun, .health, .redirect,
            .keepLease, .hold, .uncertainty, .snapshot, .verbose, .full, .watch, .here, .explain, .pretty:
            .init(.flag)
        case .passing: .init(.flag)
        case .tag, .check, .note, .reason: .init(.anyText)
        case .service: .init(.text(bytes: 1...63))
        case .status: .init(.pattern("^(passing|warning|critical)(,(passing|warning|critical))*$"))
        case .move, .final, .passive, .force: .init(.boolean)
        case .enabled: .init(.boolean, .required)
        case .prefix, .start, .end, .cursor, .fence, .lease, .from, .to, .id, .upto, .topic, .algorithm,
            .subject, .exclude, .node, .kind, .kinds, .labels, .user, .ns:
            .init(.anyText)
        case .resource, .confirm: .init(.anyText, .required)
        case .minRevision, .after, .since: .init(.revision)
        case .rev, .ifRevision, .revision: .init(.positive)
        case .at: .init(.instant)
        case .consistency: .init(.choice(["linearizable", "stale"]))
        case .or: .init(.choice(["linearizable"]))
        case .forward: .init(.choice(["never", "always"]))
        case .maxLag: .init(.cappedDuration(0...Int64.max))
        case .timeout:
            .init(.timeout, default: ParameterSchema.format(Int64(limits.timeout.milliseconds)))
        case .wait: .init(.duration(0...Int64(limits.maximumWait.milliseconds)))
        case .limit: .init(.count(upTo: limits.maximumPageCount), default: "\(limits.pageCount)")
        case .max: .init(.count(upTo: 1_000_000_000))
        case .key: .init(.text(bytes: 1...limits.keyBytes))
        case .delimiter: .init(.text(bytes: 1...64))
        case .sort: .init(.choice(["key", "revision", "create", "version", "value"]), default: "key")
        case .order: .init(.choice(["asc", "desc"]), default: "asc")
        case .op: .init(.choice(["incr"]), .requiredButUndeclared)
        case .by: .init(.integer(Int64.min...Int64.max), default: "1")
        case .keep: .init(.nonNegative)
        case .maxAge: .init(.duration(HistoryBounds.ages))
        case .minRevisions, .maxRevisions: .init(.integers(HistoryBounds.revisions))
        case .maxBytes: .init(.integers(HistoryBounds.bytes))
        case .only: .init(.choice(["put", "delete"]))
        case .bookmarks: .init(.cappedDuration(100...3_600_000))
        case .ttl: .init(.leaseTTL, default: "30s")
        case .name, .owner: .init(.name)
        case .onExpire: .init(.choice(["delete", "release"]), default: "delete")
        case .onDisconnect: .init(.choice(["expire", "revoke"]), default: "expire")
        case .lockDelay: .init(.duration(0...Int64(limits.maximumLockDelay.milliseconds)), default: "0s")
        case .token: .init(.positive, .required)
        case .candidate, .worker: .init(.name, .required)
        case .value: .init(.text(bytes: 0...Store.Limits.lockValueBytes))
        case .priority: .init(.integer(0...1_000_000), default: "0")
        case .permits: .init(.count(upTo: Store.Limits.semaphorePermits), default: "1")
        case .channel: .init(.text(bytes: 1...256))
        case .ack: .init(.choice(["auto", "none"]), default: "none")
        case .abstraction: .init(.choice(BroadcastAbstraction.allCases.map(\.rawValue)), .required)
        case .delivery: .init(.choice(MessageDelivery.allCases.map(\.rawValue)))
        case .ordering: .init(.choice(MessageOrdering.allCases.map(\.rawValue)), default: "none")
        case .scope: .init(.choice(["all"]), default: "all")
        case .for: .init(.duration(1...60_000), .requiredButUndeclared)
        case .state: .init(.choice(TaskState.allCases.filter { $0 != .absent }.map(\.rawValue)))
        case .capacity:
            .init(.count(upTo: Store.Limits.workerCapacity), default: "\(Store.Limits.workerCapacity)")
        case .partition: .init(.integer(0...Int64(Store.Limits.groupPartitions) - 1), .required)
        case .action: .init(.choice(Permission.allowedValues), .required)
        default: nil
        }
    }
}
