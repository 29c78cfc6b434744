// Routes that restore a namespace in a running cluster, or recover one that has lost its quorum.

package import HTTP
import JSON
package import Primitives
package import Store

/// A request that starts a restore job, or sends data for one.
public struct RestorePlan: Sendable {
    package enum Step: Sendable {
        /// Restore from this name in the nodes' backup location; nil for the latest state.
        case fromLocation(source: String, time: WallTime?, history: HistoryID?)
        /// Start a job whose data the client will send.
        case fromUpload(RestoreJob)
        case recover
        case uploadPart(UploadPart)
    }

    package struct UploadPart: Sendable {
        /// The ID of the job that the client has started, if it names one.
        package let job: String?
        package let shard: Int
        package let offset: Int
        package let isFinal: Bool
        package let request: HTTP.Request
    }

    /// The namespace, or one of its shards.
    package let target: String
    package let step: Step
    package let traits: RequestTraits
    package fileprivate(set) var isConfirmed: Bool = false
    /// The write that starts the job, once the node has set its action. Nil for a dry run or an upload.
    package fileprivate(set) var write: WritePlan?

    package var namespace: String { Namespace.split(target).namespace }

    /// Whether the path within a namespace belongs to one of these routes. The namespace need not exist.
    package static func isRoute(_ path: ArraySlice<UInt8>) -> Bool {
        path.starts(with: "/restore".utf8) || path.starts(with: "/recover".utf8)
    }
}

/// The files from which a dry run would restore a shard.
package struct PlannedBackup: Sendable {
    let bytes: Int
    let completeUntil: WallTime?

    package init(bytes: Int, completeUntil: WallTime?) {
        self.bytes = bytes
        self.completeUntil = completeUntil
    }
}

extension RouteEntry {
    private static let uploadMembers: [String] = ["shards", "depth", "replicas", "max_bytes", "bytes"]
    private static let uploadSizes: ClosedRange<UInt64> = 0...(1 << 50)

    static let restores: [RouteEntry] = [
        start(
            "restoreNamespace", "/ns/{namespace}/restore",
            ["source", "at", "history", "upload"] + uploadMembers
        ) {
            target, body throws(Problem) in try restoreStep(target, body)
        }
        .audited(as: .newNamespace)
        .readingBody()
        .errors(.featureDisabled, .backupNotFound, .backupInvalid, .backupUnavailable),
        read("getRestore", "/ns/{namespace}/restore", .read(.cluster)) { _, request throws(Problem) in
            let name: String = Namespace.split(try restoreTarget(request)).namespace
            return .lookup { keyspace, _ in
                guard let job = keyspace.restoreJob(of: name) else {
                    return .rejected(.namespace(.noRestore(name)))
                }
                return .json { write(job, isServing: keyspace.isServing, to: &$0) }
            }
        }
        .errors(.restoreNotFound),
        write("cancelRestore", .delete, "/ns/{namespace}/restore", .of(CancelRestore.self)) {
            (reply: Reply<CancelRestore>) in
            .json { write(reply.output, to: &$0) }
        } _: { _, request throws(Problem) in
            let name: String = Namespace.split(try restoreTarget(request)).namespace
            return CancelRestore { $0.name = name }
        }
        .errors(.restoreNotFound, .restoreConflict),
        RouteEntry(
            "uploadBackup", .put, "/ns/{namespace}/restore/{shard}", .admin(.cluster),
            [.id, .offset, .final, .timeout]
        ) { api, request throws(Problem) in
            _ = try api.timeout(request.parameters)
            guard let shard = decimal(request.second ?? []), shard < Sharding.counts.upperBound else {
                throw Problem(.badRequest, "the shard must be its index, or 0 for a namespace without shards")
            }
            let part: RestorePlan.UploadPart = RestorePlan.UploadPart(
                job: try request.parameters.text(.id), shard: Int(shard),
                offset: Int(try request.parameters.number(.offset, in: uploadSizes) ?? 0),
                isFinal: request.parameters[.final] == nil ? true : try request.parameters.flag(.final),
                request: request.http)
            return .restore(
                RestorePlan(
                    target: try restoreTarget(request), step: .uploadPart(part), traits: request.traits))
        }
        .readingBody()
        .parameter(.offset, ParameterSchema(.integers(uploadSizes)))
        .errors(.restoreNotFound, .restoreConflict, .backupInvalid, .quotaExceeded, .upgradeUnfinished)
        .errors(.namespaceUnavailable, .noLeader, .noQuorum, .outcomeUnknown),
        start("recoverNamespace", "/ns/{namespace}/recover", []) { _, _ in .recover }
            .audited(as: .newNamespace)
            .readingBody(),
    ]
    .scope(.cluster)

    private static func start(
        _ name: String, _ pattern: String, _ members: [String],
        _ step: @escaping @Sendable (String, AuthRequestBody) throws(Problem) -> RestorePlan.Step
    ) -> RouteEntry {
        RouteEntry(name, .post, pattern, .of(BeginRestore.self), [.dryRun] + Parameter.routing) {
            api, request throws(Problem) in
            let target: String = try restoreTarget(request)
            let body: AuthRequestBody = try AuthRequestBody(request, api, members + ["confirm"])
            var restore: RestorePlan = RestorePlan(
                target: target, step: try step(target, body), traits: request.traits)
            if let confirmed = try body.text("confirm") {
                guard confirmed == target || confirmed == restore.namespace else {
                    throw Problem.invalid(
                        "confirm", "must be the name of the namespace, '\(restore.namespace)'")
                }
                restore.isConfirmed = true
            }
            let write: WritePlan = try plan(BeginRestore(), .post, request, api, allowsHold: false) { reply in
                .json(202) { Self.write(reply.output, to: &$0) }
            }
            if try !request.parameters.flag(.dryRun) { restore.write = write }
            return .restore(restore)
        }
        .errors(
            .badJSON, .invalid, .namespaceNotFound, .memberNotFound, .confirmationNeeded, .restoreConflict)
    }

    private static func restoreTarget(_ request: RequestContext) throws(Problem) -> String {
        guard try request.name("namespace name") != Namespace.defaultName else {
            throw Problem(
                .badRequest,
                "'default' holds the members and users, so it can't be replaced in a running cluster: "
                    + "restore it under another name, or use parley recover and parley restore")
        }
        let name: String = try namespaceName(request, orShard: true)
        guard Namespace.split(name).namespace != Namespace.defaultName else {
            throw Problem(.badRequest, "the namespace 'default' has no shards")
        }
        return name
    }

    private static func restoreStep(_ target: String, _ body: AuthRequestBody) throws(Problem)
        -> RestorePlan.Step
    {
        let source: String = try body.text("source") ?? target
        guard Namespace.isValidName(Namespace.split(source).namespace) else {
            throw Problem.invalid("source", Namespace.nameRule)
        }
        guard let isUpload = (body.json["upload"] ?? .bool(false)).bool else {
            throw Problem.invalid("upload", "must be true or false")
        }
        let at: String? = try body.text("at")
        let named: String? = try body.text("history")
        let history: HistoryID? = named.flatMap { UInt64($0, radix: 16) }.map { HistoryID($0) }
        guard named == nil || history != nil else {
            throw Problem.invalid("history", "must be an ID that parley backup list shows")
        }
        if isUpload {
            guard named == nil else { throw Problem.invalid("history", "can't be combined with upload") }
            guard at == nil else { throw Problem.invalid("at", "can't be combined with upload") }
            return .fromUpload(try uploadJob(target, source: source, body))
        }
        if let member = uploadMembers.first(where: { body.json[$0] != nil }) {
            throw Problem.invalid(member, "needs upload; otherwise the backups have the settings")
        }
        let time: WallTime? = at.flatMap { parseTimestamp(Array($0.utf8)) }
        guard time != nil || at == nil || at == "latest" else {
            throw Problem.invalid("at", "must be latest, or a time such as 2026-11-22T10:00:00Z")
        }
        return .fromLocation(source: source, time: time, history: history)
    }

    private static func uploadJob(_ target: String, source: String, _ body: AuthRequestBody) throws(Problem)
        -> RestoreJob
    {
        var settings: Namespace = Namespace()
        settings.sharding = try sharding(body) ?? Sharding()
        settings.replicaCount = try replicaCount(body.json["replicas"]) ?? 0
        settings.maxBytes = try maxBytes(body.json["max_bytes"], of: Namespace.split(target).namespace) ?? 0
        let count: Int = settings.sharding.count
        guard count == 1 || Namespace.split(target).shard == nil && Namespace.split(source).shard == nil
        else {
            throw Problem.invalid("shards", "applies to a whole namespace, not to one shard")
        }
        guard let bytes = (body.json["bytes"] ?? .integer(0)).unsigned, uploadSizes.contains(bytes) else {
            throw Problem.invalid("bytes", "must be the size of all backups together")
        }
        var job: RestoreJob = RestoreJob(
            restoring: target,
            from: (0..<count).map {
                (settings.sharding.name(ofShard: $0, in: source), .zero, Int(bytes) / count)
            },
            settings: settings)
        job.source = .upload
        return job
    }

    fileprivate static func write(
        _ job: RestoreJob, isDryRun: Bool = false, backups: [PlannedBackup] = [],
        isServing: (RestoreJob.Shard) -> Bool = { _ in false }, to json: inout JSONWriter
    ) {
        json.field("namespace", job.name)
        if !isDryRun { json.field("id", "\(job.id.rawValue)") }
        json.field("state", isDryRun ? "planned" : job.state.word)
        json.field("from", job.source.word)
        if let time = job.time { json.field("at", time.rfc3339) }
        json.field("replaces", !job.replaced.isEmpty)
        json.field("started_at", job.startedAt.rfc3339)
        if let failure = job.failure {
            json.name("error")
            json.beginObject()
            json.field("code", failure.code)
            json.field("detail", failure.detail)
            json.endObject()
        }
        json.field(
            "warnings",
            job.warnings
                + job.shards.flatMap { shard in shard.contents.warnings.map { "\(shard.sourceName): \($0)" } }
        )
        json.name("shards")
        json.beginArray()
        for (index, shard) in job.shards.enumerated() {
            json.beginObject()
            json.field("name", shard.entry.name)
            json.field("source", shard.sourceName)
            json.field("node", shard.seed.nodeName)
            json.field("state", isServing(shard) ? "ready" : shard.isLoaded ? "loaded" : "pending")
            json.field("bytes", shard.contents.bytes)
            if index < backups.count {
                json.field("backup_bytes", backups[index].bytes)
                if let time = backups[index].completeUntil { json.field("complete_until", time.rfc3339) }
            }
            if shard.isLoaded || job.source == .replica {
                json.field("keys", shard.contents.keys)
                json.field("revision", shard.contents.revision)
                json.field("last_change", shard.contents.time.rfc3339)
            }
            if job.source == .replica { json.field("lost", shard.lostNodes) }
            json.endObject()
        }
        json.endArray()
    }
}

extension HTTPAPI {
    /// Renders the job that a dry run would start.
    package func render(
        planned job: RestoreJob, backups: [PlannedBackup], traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            RouteEntry.write(job, isDryRun: true, backups: backups, to: &json)
            json.endObject()
        }
    }

    /// Renders the response to a part of a backup.
    package func render(uploadedBytes: Int, traits: RequestTraits, context: ResponseContext) -> HTTP.Response
    {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("received", uploadedBytes)
            json.endObject()
        }
    }

    /// Converts the reason why a restore job can't start or continue to an HTTP error.
    package static func problem(ofRestore rejection: Rejection) -> Problem {
        guard case .coordination(let cause) = rejection else { return Problem(.restoreConflict) }
        return problem(cause)
    }
}
