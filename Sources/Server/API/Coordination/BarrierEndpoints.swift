// Barrier routes and their responses.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let barriers: [RouteEntry] = [
        list("listBarriers", "/barriers", .read(.barriers), named: \.name, write: { write($0, to: &$1) }) {
            $0.barriers(after: $1, limit: $2)
        }
        .mergingShards(),
        read("getBarrier", "/barriers/{barrier}", .read(.barriers)) { api, request throws(Problem) in
            let name = try api.resourceName("barrier", request)
            return .lookup { keyspace, _ in
                guard let barrier = keyspace.barrier(name) else {
                    return .rejected(.barrier(.notFound(name)))
                }
                let members = keyspace.members(of: barrier, generation: barrier.generation)
                return .json { json in
                    write(barrier, to: &json)
                    write(members, to: &json)
                }
            }
        }
        .errors(.barrierNotFound),
        write(
            "putBarrier", .put, "/barriers/{barrier}", PutBarrier.self, isFenced: false,
            render: render
        )
        .errors(.alreadyExists),
        write(
            "arriveAtBarrier", .post, "/barriers/{barrier}/arrive", ArriveAtBarrier.self,
            isFenced: false,
            render: render
        )
        .errors(
            .barrierNotFound, .leaseNotFound, .alreadyExists, .barrierBroken, .otherGeneration, .grantEnded),
        write(
            "leaveBarrier", .post, "/barriers/{barrier}/leave", LeaveBarrier.self,
            isFenced: false, render: render
        )
        .releasing()
        .errors(.barrierNotFound, .barrierBroken, .notArrived),
        write(
            "resetBarrier", .post, "/barriers/{barrier}/reset", ResetBarrier.self,
            isFenced: false, render: render
        )
        .errors(.barrierNotFound),
        write(
            "deleteBarrier", .delete, "/barriers/{barrier}", DeleteBarrier.self,
            isFenced: false, render: render
        )
        .errors(.barrierNotFound),
    ]
    .scope(.namespace)
    .sharded(.byName)
    .plannedOnAnyThread()
    .setting(
        .barrier, at: "/barriers/{barrier}",
        statusFields: [
            "generation", "arrived", "open", "broken", "broken_by", "released_generation", "left",
            "created_at", "members",
        ])

    private static func render<A: Action>(_ reply: Reply<A>) -> ResponseBody
    where A.Output == BarrierOutcome {
        switch reply.output {
        case .configured(let barrier, let isNew): .json(isNew ? 201 : 200) { write(barrier, to: &$0) }
        case .reset(let barrier): .json { write(barrier, to: &$0) }
        case .released(let generation, let index, let parties):
            .json { json in
                json.field("released", true)
                json.field("generation", generation)
                if let index { json.field("index", index) }
                json.field("parties", parties)
            }
        case .arrived(let generation, let count, let parties),
            .waiting(let generation, let count, let parties):
            .json(202) { write("released", false, generation, "arrived", count, parties, to: &$0) }
        case .left(let generation, let left, let parties), .leaving(let generation, let left, let parties):
            .json(left == parties ? 200 : 202) {
                write("all_left", left == parties, generation, "left", left, parties, to: &$0)
            }
        case .withdrawn(let generation, let count, let parties) where A.self == ArriveAtBarrier.self:
            .json(202) { json in
                write("released", false, generation, "arrived", count, parties, to: &json)
                json.field("withdrawn", true)
            }
        case .withdrawn(let generation, let count, let parties):
            .json { write("withdrawn", true, generation, "arrived", count, parties, to: &$0) }
        case .broken(let broken): .problem(HTTPAPI.problem(broken))
        case .deleted: .json { $0.field("deleted", true) }
        }
    }

    private static func write(
        _ name: String, _ flag: Bool, _ generation: UInt64, _ what: String, _ count: Int, _ parties: Int,
        to json: inout JSONWriter
    ) {
        json.field(name, flag)
        json.field("generation", generation)
        json.field(what, count)
        json.field("parties", parties)
    }

    private static func write(_ members: [BarrierMember], to json: inout JSONWriter) {
        json.name("members")
        json.beginArray()
        for member in members {
            json.beginObject()
            json.field("member", member.name)
            json.field("since", member.since.rfc3339)
            json.field("waiting", member.isWaiting)
            if member.index > 0 { json.field("index", member.index) }
            if let lease = member.lease { json.field("lease", lease) }
            json.endObject()
        }
        json.endArray()
    }

    private static func write(_ barrier: Barrier, to json: inout JSONWriter) {
        json.field("name", barrier.name)
        json.field("parties", barrier.settings.parties)
        json.field("generations", barrier.settings.isOnce ? "once" : "cyclic")
        if barrier.settings.timeToLive > 0 { json.field("ttl_ms", barrier.settings.timeToLive) }
        json.field("generation", barrier.generation)
        json.field("arrived", barrier.arrived)
        if barrier.settings.isOnce { json.field("open", barrier.isOpen) }
        json.field("broken", barrier.broken != nil)
        if case .leaseEnded(let member)? = barrier.broken { json.field("broken_by", member) }
        if barrier.released > 0 {
            json.field("released_generation", barrier.released)
            json.field("left", barrier.left)
        }
        json.field("created_at", barrier.createdAt.rfc3339)
    }
}

extension HTTPAPI {
    fileprivate static func problem(_ broken: BarrierBreak) -> Problem {
        let reason =
            switch broken.cause {
            case .leaseEnded(let member): "the lease of '\(member)' ended before all parties arrived"
            case .reset: "it was reset"
            case .deleted: "it was deleted"
            case .overtaken: "the next generation was released before all parties had left this generation"
            }
        let problem = Problem(
            .barrierBroken,
            "generation \(broken.generation) of the barrier '\(broken.barrier)' is broken: \(reason)"
        )
        .with("barrier", .text(broken.barrier)).with("generation", .number(broken.generation))
        guard case .leaseEnded(let member) = broken.cause else { return problem }
        return problem.with("broken_by", .text(member))
    }

    /// Converts a rejected barrier operation to an HTTP error (`Problem`).
    static func problem(_ rejection: BarrierRejection) -> Problem {
        switch rejection {
        case .notFound(let name):
            Problem(.barrierNotFound, "there is no barrier '\(name)'").with("barrier", .text(name))
        case .broken(let broken): problem(broken)
        case .partiesMismatch(let name, let parties):
            Problem(
                .alreadyExists,
                "the barrier '\(name)' already exists with a different kind or number of parties"
            )
            .with("barrier", .text(name)).with("parties", .number(UInt64(parties)))
        case .generationMismatch(let name, let current):
            Problem(
                .otherGeneration,
                """
                the barrier '\(name)' is at generation \(current), and remembers arrivals only as far back \
                as the previous generation
                """
            )
            .with("barrier", .text(name)).with("generation", .number(current))
        case .notArrived(let name, let member):
            Problem(.notArrived, "the member '\(member)' has not arrived at the barrier '\(name)'")
                .with("barrier", .text(name)).with("member", .text(member))
        }
    }
}
