// Partition group routes and their responses.

import Admission
import HTTP
import JSON
import Primitives
public import Store

extension RouteEntry {
    static let groups: [RouteEntry] = [
        list("listGroups", "/groups", .read(.groups), named: \.name, write: { write($0, to: &$1) }) {
            $0.groups(after: $1, limit: $2)
        },
        // With `wait`, responds once no partition is being reassigned.
        read("getGroup", "/groups/{group}", .read(.groups), [.wait]) { api, request throws(Problem) in
            let name = try api.resourceName("group", request)
            return ReadQuery.lookup { keyspace, canWait in
                guard let group = keyspace.group(name) else { return .rejected(.group(.notFound(name))) }
                if canWait, !group.isSettled { return .wait }
                return .json { write(group, in: keyspace, to: &$0) }
            }.awaiting(RowKey(.group, name))
        }
        .errors(.groupNotFound),
        // Returns a group member's partitions. With `wait`, responds once the assignment's generation
        // (version) is greater than `after`.
        read("getAssignment", "/groups/{group}/assignment", .read(.groups), [.worker, .after, .wait, .lease])
        { api, request throws(Problem) in
            try request.parameters.require(.after, for: .wait)
            let (name, worker) = (try api.resourceName("group", request), try request.parameters.worker())
            let after = try request.parameters.number(.after, in: 0...UInt64.max) ?? 0
            let lease = request.parameters[.lease].map { String(decoding: $0, as: UTF8.self) }
            return ReadQuery.lookup { keyspace, canWait in
                guard let group = keyspace.group(name) else { return .rejected(.group(.notFound(name))) }
                guard let member = keyspace.groupMember(worker, of: name),
                    let assignment = keyspace.assignment(of: worker, in: name)
                else { return .rejected(.group(.memberNotFound(name, worker: worker))) }
                if let lease, lease != member.lease {
                    return .rejected(.group(.fenced(name, worker: worker)))
                }
                if canWait, assignment.generation <= after { return .wait }
                return .json { json in
                    write(assignment, to: &json)
                    json.field("revocation_ms", group.revocationTimeout)
                    json.field("lease", member.lease)
                }
            }.awaiting(.member(worker, of: name))
        }
        .priority(.renewal)
        .parameter(.after, .init(.nonNegative))
        .errors(.groupNotFound, .notAMember, .memberFenced),
        read("checkPartition", "/groups/{group}/check", .read(.groups), [.partition, .token]) {
            api, request throws(Problem) in
            let (name, parameters) = (try api.resourceName("group", request), request.parameters)
            let maximum = UInt64(Store.Limits.groupPartitions) - 1
            guard let partition = try parameters.number(.partition, in: 0...maximum) else {
                throw parameters.missing(.partition, "a partition number")
            }
            let token = try parameters.requiredNumber(.token, "the fencing token from the assignment")
            return .lookup { keyspace, _ in check(Int(partition), of: name, token, in: keyspace) }
        }
        .parameter(.token, .init(.nonNegative, .required))
        .errors(.groupNotFound, .fenceStale),
        write(
            "putGroup", .put, "/groups/{group}", PutGroup.self, isFenced: false, render: render
        )
        .errors(.groupNotEmpty),
        write(
            "joinGroup", .post, "/groups/{group}/join", ClaimMembership.self, isFenced: false,
            allowsHold: true, render: render
        )
        .registering()
        .errors(.groupNotFound, .notAMember, .memberFenced, .leaseNotFound, .grantEnded),
        write(
            "syncGroup", .post, "/groups/{group}/sync", SyncMembership.self, isFenced: false,
            render: render
        )
        .renewing()
        .errors(.groupNotFound, .notAMember, .otherGeneration, .memberFenced, .leaseNotFound),
        write(
            "leaveGroup", .post, "/groups/{group}/leave", ReleaseMembership.self, isFenced: false,
            render: render
        )
        .releasing()
        .errors(.groupNotFound, .notAMember, .memberFenced, .leaseNotFound),
        write(
            "deleteGroup", .delete, "/groups/{group}", DeleteGroup.self, isFenced: false,
            render: render
        )
        .errors(.groupNotFound),
    ]
    .scope(.namespace)
    .sharded(.never(resources: "groups"))
    .plannedOnAnyThread()
    .setting(
        .group, at: "/groups/{group}",
        statusFields: ["generation", "settled", "moving", "created_at", "members", "owners"])

    private static func render<A: Action>(_ reply: Reply<A>) -> ResponseBody where A.Output == GroupOutcome {
        switch reply.output {
        case .configured(let group, let isNew): .json(isNew ? 201 : 200) { write(group, to: &$0) }
        case .joined(let assignment, let lease, let isNew):
            .json(isNew ? 201 : 200) { json in
                write(assignment, to: &json)
                json.field("lease", lease.id)
                json.field("ttl_ms", lease.settings.timeToLive)
            }
        case .synced(let generation, let released):
            .json { json in
                json.field("generation", generation)
                json.field("released", released)
            }
        case .left(let worker): .json { $0.field("worker", worker) }
        case .deleted(let members):
            .json { json in
                json.field("deleted", true)
                json.field("members", members)
            }
        }
    }

    private static func check(
        _ partition: Int, of name: String, _ token: UInt64, in keyspace: Keyspace
    ) -> LookupResult {
        guard let group = keyspace.group(name) else { return .rejected(.group(.notFound(name))) }
        guard partition < group.partitions else {
            return .problem(
                Problem(
                    .badRequest,
                    "the partitions of the group '\(name)' are numbered 0 to \(group.partitions - 1)"
                )
                .with("parameter", .text("partition")))
        }
        let current = keyspace.currentToken(ofPartition: partition, of: name)
        guard token == current else {
            let state = current.map { "its owner has token \($0)" } ?? "it has no owner"
            let problem = Problem(
                .fenceStale, "token \(token) is not valid for partition \(partition) of '\(name)': \(state)"
            ).with("group", .text(name)).with("partition", .number(UInt64(partition)))
            return .problem(current.map { problem.with("current_token", .number($0)) } ?? problem)
        }
        return .json { json in
            json.field("valid", true)
            json.field("group", name)
            json.field("partition", partition)
            json.field("token", token)
        }
    }

    // MARK: - JSON fields

    fileprivate static func write(_ assignment: GroupAssignment, to json: inout JSONWriter) {
        json.field("generation", assignment.generation)
        write(assignment.partitions.map { UInt64($0.number) }, named: "partitions", to: &json)
        write(assignment.partitions.map(\.token), named: "tokens", to: &json)
        json.field("group", assignment.group)
        json.field("worker", assignment.worker)
    }

    private static func write(_ numbers: [UInt64], named name: String, to json: inout JSONWriter) {
        json.name(name)
        json.beginArray()
        for number in numbers { json.number(number) }
        json.endArray()
    }

    private static func write(_ group: PartitionGroup, to json: inout JSONWriter) {
        json.field("name", group.name)
        json.field("partitions", group.partitions)
        json.field("strategy", group.strategy.word)
        json.field("revocation_ms", group.revocationTimeout)
        json.field("generation", group.generation)
        json.field("settled", group.isSettled)
        json.field("moving", group.moving)
        json.field("created_at", group.createdAt.rfc3339)
    }

    private static func write(
        _ group: PartitionGroup, in keyspace: Keyspace, to json: inout JSONWriter
    ) {
        let members = keyspace.groupMembers(of: group.name)
        let ownerships = keyspace.owners(in: group.name)
        var owned = [[UInt64]](repeating: [], count: members.count)
        var revoking = owned
        for (partition, ownership) in ownerships.enumerated() {
            guard let owner = ownership.owner else { continue }
            if ownership.next == nil {
                owned[owner].append(UInt64(partition))
            } else {
                revoking[owner].append(UInt64(partition))
            }
        }
        write(group, to: &json)
        json.name("members")
        json.beginArray()
        for (index, member) in members.enumerated() {
            json.beginObject()
            json.field("worker", member.worker)
            json.field("generation", member.generation)
            write(owned[index], named: "partitions", to: &json)
            write(revoking[index], named: "revoking", to: &json)
            json.field("lease", member.lease)
            json.field("joined_at", member.joinedAt.rfc3339)
            json.endObject()
        }
        json.endArray()
        json.name("owners")
        json.beginArray()
        for ownership in ownerships {
            if let owner = ownership.owner { json.string(members[owner].worker) } else { json.null() }
        }
        json.endArray()
    }
}

extension HTTPAPI {
    /// Renders the stream line that sends a member its new assignment.
    public func assignmentLine(_ assignment: GroupAssignment) -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        RouteEntry.write(assignment, to: &json)
        json.endObject()
        json.lineEnd()
        return json.take()
    }

    /// Converts a rejected group operation to an HTTP error (`Problem`).
    static func problem(_ rejection: GroupRejection) -> Problem {
        switch rejection {
        case .notFound(let name):
            Problem(.groupNotFound, "there is no group '\(name)'").with("group", .text(name))
        case .memberNotFound(let name, let worker):
            Problem(
                .notAMember,
                """
                the worker '\(worker)' is not a member of the group '\(name)'; the worker may have left or \
                expired
                """
            )
            .with("group", .text(name)).with("worker", .text(worker))
        case .generationMismatch(let named, let current):
            Problem(
                .otherGeneration,
                "the group member is at generation \(current), but the request names generation \(named)"
            )
            .with("generation", .number(current))
        case .hasMembers(let name, let count):
            Problem(
                .groupNotEmpty,
                """
                the group '\(name)' has \(count) members; its partition count cannot change until they have \
                left
                """
            ).with("group", .text(name)).with("members", .number(UInt64(count)))
        case .tooManyMembers(let count):
            Problem(.quotaExceeded, "the group has reached the limit of \(count) members")
        case .fenced(let name, let worker):
            Problem(.memberFenced, fencedDetail(worker: worker, group: name))
                .with("group", .text(name)).with("worker", .text(worker))
        }
    }

    /// Returns the error message for a worker process that was replaced by another process with the same
    /// name.
    package static func fencedDetail(worker: String, group: String) -> String {
        "another process has joined '\(group)' as '\(worker)': stop all work, and do not join again"
    }
}
