// Routes that change the cluster's membership.

import HTTP
import JSON
import Primitives
import Store

/// The roles that a request can assign to a member.
private enum AskedRole: UInt8, WordValue {
    case voter = 1
    case learner = 2

    var part: MemberPart { self == .voter ? .voter : .learner }
}

/// The request fields that describe one member.
private struct AskedMember: Fielded {
    var name = "", url: String?, role: AskedRole?, replaces: String?
    /// Whether the request adds the member.
    var isNew = false

    mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("name", &name, .name.needed)
        try f("peer_url", &url)
        try f("role", &role)
        if isNew { try f("replaces", &replaces) }
    }

    func wish(_ presence: MemberWish.Presence) throws(Problem) -> MemberWish {
        guard ClusterMember.isName(name) else {
            throw Problem.invalid("name", "must consist of 1 to 64 letters, digits, '-', '_' and '.'")
        }
        var wish = MemberWish { ($0.name, $0.presence, $0.part) = (name, presence, role?.part) }
        guard let url else { return wish }
        wish.url = ClusterMember.normalised(url: url)
        guard wish.url != nil else {
            throw Problem.invalid("peer_url", "must have the form http://host:port")
        }
        return wish
    }
}

extension RouteEntry {
    static let memberChanges: [RouteEntry] = [
        change("addMember", .post, "/members") { api, asked throws(Problem) in
            let member = try read(AskedMember { $0.isNew = true }, asked, api)
            guard member.url != nil else {
                throw Problem.invalid(
                    "peer_url", "is required: the URL at which the other nodes reach the new one")
            }
            let wish = try member.wish(.new)
            guard let old = member.replaces else { return ChangeMembers { $0.wishes = [wish] } }
            return ChangeMembers { $0.wishes = [leaving(old), wish] }
        },
        change("changeMember", .patch, "/members/{name}") { api, asked throws(Problem) in
            let wish = try read(AskedMember(), asked, api).wish(.known)
            return ChangeMembers { $0.wishes = [wish] }
        },
        change("removeMember", .delete, "/members/{name}") { api, asked throws(Problem) in
            let name = try api.thing("member", asked)
            return ChangeMembers { $0.wishes = [leaving(name)] }
        },
        turn("promoteMember", "/members/{name}/promote", .voter),
        turn("demoteMember", "/members/{name}/demote", .learner),
        RouteEntry(
            "setMembers", .put, "/members", .of(ChangeMembers.self), [.dryRun, .wait] + Parameter.routing
        ) { api, asked throws(Problem) in
            let (change, isDryRun) = try readAll(asked, api)
            guard isDryRun else { return try plan(change, asked, api) }
            return .read(
                ReadPlan(
                    target: .question(planned(change)), freshness: try api.freshness(asked.parameters),
                    traits: asked.traits))
        },
    ]

    private static func change(
        _ name: String, _ method: HTTP.Method, _ pattern: String,
        _ read: @escaping @Sendable (NativeAPI, Asked) throws(Problem) -> ChangeMembers
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, .of(ChangeMembers.self), [.wait] + Parameter.routing) {
            api, asked throws(Problem) in try plan(try read(api, asked), asked, api)
        }
    }

    private static func plan(
        _ change: ChangeMembers, _ asked: Asked, _ api: NativeAPI
    ) throws(Problem) -> Plan {
        var form = Self.form(of: change, status: nil)
        form.membershipWait = try api.wait(asked.parameters)
        return .write(try api.write(.operation(.act(change)), .act(form), asked))
    }

    private static func leaving(_ name: String) -> MemberWish {
        MemberWish { ($0.name, $0.presence, $0.part) = (name, .known, .leaver) }
    }

    private static func turn(_ name: String, _ pattern: String, _ part: MemberPart) -> RouteEntry {
        change(name, .post, pattern) { api, asked throws(Problem) in
            let name = try api.thing("member", asked)
            return ChangeMembers {
                $0.wishes = [MemberWish { ($0.name, $0.presence, $0.part) = (name, .known, part) }]
            }
        }
    }

    private static func read(
        _ blank: AskedMember, _ asked: Asked, _ api: NativeAPI
    ) throws(Problem) -> AskedMember {
        var (member, fields) = (
            blank, try AskedFields(asked, blank.isNew ? "/members" : "/members/{name}", .json, api)
        )
        try member.fields(&fields)
        try fields.finish()
        return member
    }

    /// Parses a complete member list, such as `{"members": [{"name": "n1"}, …], "dry_run": true}`.
    private static func readAll(
        _ asked: Asked, _ api: NativeAPI
    ) throws(Problem) -> (ChangeMembers, isDryRun: Bool) {
        try api.expectJSON(asked.request)
        var (change, isDryRun) = (ChangeMembers { $0.isWhole = true }, try asked.parameters.flag(.dryRun))
        let json: JSONValue
        do { json = try JSONValue(parsing: asked.request.body) } catch { throw Problem(reading: error) }
        guard case .object(let said) = json else { throw Problem.invalid("members", "is required") }
        for member in said {
            switch (member.name, member.value) {
            case ("members", .array(let items)):
                for item in items { change.wishes.append(try wish(item)) }
            case ("dry_run", .bool(let flag)): isDryRun = flag
            case ("members", _), ("dry_run", _): throw Problem.invalid(member.name, "has the wrong type")
            default: throw Problem.unknownMember(member.name, among: ["members", "dry_run"])
            }
        }
        return (change, isDryRun)
    }

    private static func wish(_ json: JSONValue) throws(Problem) -> MemberWish {
        guard case .object(let said) = json else { throw Problem.invalid("members", "must contain objects") }
        var member = AskedMember()
        for field in said {
            switch (field.name, field.value) {
            case ("name", .string(let text)): member.name = text
            case ("peer_url", .string(let text)): member.url = text
            case ("role", .string(let text)):
                member.role = AskedRole(.text(text))
                if member.role == nil { throw Problem.invalid("role", "must be voter or learner") }
            case ("name", _), ("peer_url", _), ("role", _):
                throw Problem.invalid(field.name, "must be a string")
            default: throw Problem.unknownMember(field.name, among: ["name", "peer_url", "role"])
            }
        }
        return try member.wish(.either)
    }

    /// Renders the affected members and the progress of the change.
    fileprivate static func form(of change: ChangeMembers, status: MembershipStatus?) -> ActionForm {
        ActionForm { api, result, plan, context in
            guard let list = result as? ClusterMembers else { return nil }
            let code = change.wishes.last?.presence == .new ? 201 : 200
            return api.answer(plan, status: code, revision: context.revision, context: context) { json in
                if !change.isWhole, let name = change.wishes.last?.name,
                    let member = list.all.last(where: { $0.name == name })
                {
                    write(member, to: &json)
                } else {
                    json.name("members")
                    json.beginArray()
                    for member in list.staying {
                        json.beginObject(); write(member, to: &json); json.endObject()
                    }
                    json.endArray()
                }
                if let status { write(status, to: &json) }
            }
        }
    }

    private static func write(_ status: MembershipStatus, to json: inout JSONWriter) {
        switch status {
        case .committed: json.field("status", "committed")
        case .pending(let members, let reason):
            json.field("status", "pending")
            json.field("waiting_for", members)
            json.field("detail", reason)
        case .superseded(let member):
            json.field("status", "superseded")
            json.field("detail", "a later request changed the role of \(member)")
        }
    }

    private static func write(_ member: ClusterMember, to json: inout JSONWriter) {
        json.field("name", member.name)
        json.field("id", member.id.description)
        json.field("peer_url", member.url)
        json.field("wanted", member.part.wanted)
    }

    // MARK: Dry runs

    private static func planned(_ change: ChangeMembers) -> Question {
        .found { keyspace, _ in
            let now = keyspace.memberList
            var then = now
            do throws(MemberRefusal) { try change.change(&then) } catch { return .refused(.member(error)) }
            func voters(_ list: ClusterMembers) -> [NodeID] {
                list.staying.filter { $0.part == .voter }.map(\.id)
            }
            let (before, after) = (voters(now), voters(then))
            func names(_ isNamed: (ClusterMember) -> Bool) -> [String] {
                then.all.filter(isNamed).map(\.name)
            }
            func part(_ member: ClusterMember) -> MemberPart? { now.all.first { $0.id == member.id }?.part }
            return .json { json in
                json.field("join", names { part($0) == nil })
                json.field("leave", names { $0.part == .leaver && part($0) != .leaver })
                json.field("promote", names { $0.part == .voter && part($0) == .learner })
                json.field("demote", names { $0.part == .learner && part($0) == .voter })
                json.field("voters", names { after.contains($0.id) })
                json.field("quorum", after.count / 2 + 1)
                // Joint consensus needs a majority of both the old and the new voters.
                json.field("may_fail_meanwhile", min((before.count - 1) / 2, (after.count - 1) / 2))
                json.field("may_fail_then", (after.count - 1) / 2)
            }
        }
    }
}

extension WritePlan {
    /// Returns the plan of a membership change with `status` added to its response.
    package func reporting(_ status: MembershipStatus) -> WritePlan {
        guard let change = membershipChange else { return self }
        var plan = self
        plan.form = .act(RouteEntry.form(of: change, status: status))
        // A response without a body would look like success.
        if status != .committed { plan.traits.flags.remove(.minimal) }
        return plan
    }
}

extension MemberPart {
    /// The target role as responses show it.
    package var wanted: String {
        switch self {
        case .voter: "voter"
        case .learner: "learner"
        case .leaver: "gone"
        }
    }
}

extension NativeAPI {
    /// Converts a rejected membership change to a problem.
    static func problem(_ refusal: MemberRefusal) -> Problem {
        switch refusal {
        case .notFound(let name):
            Problem(.memberNotFound, "there is no member '\(name)', and a new one needs a peer_url")
                .with("member", .text(name))
        case .exists(let name):
            Problem(.alreadyExists, "a member named '\(name)' already exists").with("member", .text(name))
        case .sameURL(let url, let name):
            Problem(.alreadyExists, "'\(name)' already has the URL \(url)").with("member", .text(name))
        case .noVoter: Problem(.unsafeMembership, "the change would leave no voters")
        case .tooMany: Problem(.quotaExceeded, "a cluster can have at most 1000 members")
        case .notYet:
            Problem(
                .unsafeMembership,
                "membership cannot change until all nodes have run this release at the same time; "
                    + "level_waits_for in GET /cluster lists the missing nodes")
        }
    }
}
