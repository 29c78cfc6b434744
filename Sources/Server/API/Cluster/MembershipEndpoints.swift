// Routes that change the cluster's membership.

import HTTP
import JSON
import Primitives
import Store

/// The roles that a request can assign to a member.
private enum RequestedRole: UInt8, StringEnumValue {
    case voter = 1
    case learner = 2

    var part: DesiredRole { self == .voter ? .voter : .learner }
}

/// The request fields that describe one member.
private struct MemberFields: FieldCodable {
    var name = "", url: String?, role: RequestedRole?, replaces: String?
    /// Whether the request adds the member.
    var isNew = false
    var drain: Bool?
    var reusesURL: Bool?

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("name", &name, .name.required)
        try f("peer_url", &url)
        try f("role", &role)
        if isNew { try f("replaces", &replaces) } else { try f("drain", &drain) }
        if isNew { try f("reuse_url", &reusesURL) }
    }

    func spec(_ presence: MemberSpec.Presence) throws(Problem) -> MemberSpec {
        guard ClusterMember.isValidName(name) else {
            throw Problem.invalid("name", "must consist of 1 to 64 letters, digits, '-', '_' and '.'")
        }
        var spec = MemberSpec { ($0.name, $0.presence, $0.role) = (name, presence, role?.part) }
        guard let url else { return spec }
        spec.url = ClusterMember.normalised(url: url)
        guard spec.url != nil else {
            throw Problem.invalid("peer_url", "must have the form http://host:port")
        }
        return spec
    }
}

extension RouteEntry {
    static let memberChanges: [RouteEntry] = [
        change("addMember", .post, "/members") { api, request throws(Problem) in
            let member = try read(MemberFields { $0.isNew = true }, request, api)
            guard member.url != nil else {
                throw Problem.invalid(
                    "peer_url", "is required: the URL at which the other nodes reach the new one")
            }
            let spec = try member.spec(.new)
            return ChangeMembers {
                $0.specs = member.replaces.map { [removalSpec($0), spec] } ?? [spec]
                $0.reusesURL = member.reusesURL ?? false
            }
        }
        .readingBody()
        .errors(.badJSON, .invalid, .memberNotFound, .alreadyExists, .unsafeMembership),
        RouteEntry(
            "changeMember", .patch, "/members/{name}", .of(ChangeMembers.self), [.wait] + Parameter.routing
        ) { api, request throws(Problem) in
            let member = try read(MemberFields(), request, api)
            let spec = try member.spec(.known)
            guard let drain = member.drain else {
                return try plan(ChangeMembers { $0.specs = [spec] }, request, api)
            }
            guard spec.url == nil, spec.role == nil else {
                throw Problem.invalid("drain", "can't be combined with peer_url or role")
            }
            return try planDrain(spec.name, drain, request, api)
        }
        .readingBody()
        .errors(.badJSON, .invalid, .memberNotFound, .alreadyExists, .unsafeMembership),
        change("removeMember", .delete, "/members/{name}") { api, request throws(Problem) in
            let name = try api.resourceName("member", request)
            return ChangeMembers { $0.specs = [removalSpec(name)] }
        }
        .errors(.memberNotFound, .unsafeMembership),
        roleChange("promoteMember", "/members/{name}/promote", .voter)
            .errors(.invalid, .memberNotFound, .unsafeMembership),
        roleChange("demoteMember", "/members/{name}/demote", .learner)
            .errors(.memberNotFound, .unsafeMembership),
        RouteEntry(
            "setMembers", .put, "/members", .of(ChangeMembers.self), [.dryRun, .wait] + Parameter.routing
        ) { api, request throws(Problem) in
            let (change, isDryRun) = try parseMemberList(request, api)
            guard isDryRun else { return try plan(change, request, api) }
            return .read(
                ReadPlan(
                    target: .query(dryRun(change)), freshness: try api.freshness(request.parameters),
                    traits: request.traits))
        }
        .readingBody()
        .errors(.badJSON, .invalid, .memberNotFound, .alreadyExists, .unsafeMembership),
    ]
    .scope(.unsupported)

    private static func change(
        _ name: String, _ method: HTTP.Method, _ pattern: String,
        _ read: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> ChangeMembers
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, .of(ChangeMembers.self), [.wait] + Parameter.routing) {
            api, request throws(Problem) in try plan(try read(api, request), request, api)
        }
    }

    private static func plan(
        _ change: ChangeMembers, _ request: RequestContext, _ api: HTTPAPI
    ) throws(Problem) -> Plan {
        var form = Self.form(of: change, status: nil)
        form.membershipWait = try api.wait(request.parameters)
        return .write(try api.write(.operation(.act(change)), .act(form), request))
    }

    private static func removalSpec(_ name: String) -> MemberSpec {
        MemberSpec { ($0.name, $0.presence, $0.role) = (name, .known, .leaver) }
    }

    private static func roleChange(_ name: String, _ pattern: String, _ part: DesiredRole) -> RouteEntry {
        change(name, .post, pattern) { api, request throws(Problem) in
            let name = try api.resourceName("member", request)
            return ChangeMembers {
                $0.specs = [MemberSpec { ($0.name, $0.presence, $0.role) = (name, .known, part) }]
            }
        }
    }

    private static func read(
        _ initial: MemberFields, _ request: RequestContext, _ api: HTTPAPI
    ) throws(Problem) -> MemberFields {
        var (member, fields) = (
            initial,
            try RequestFieldDecoder(request, initial.isNew ? "/members" : "/members/{name}", .json, api)
        )
        try member.fields(&fields)
        try fields.finish()
        return member
    }

    /// Parses a complete member list, such as `{"members": [{"name": "n1"}, …], "dry_run": true}`.
    private static func parseMemberList(
        _ request: RequestContext, _ api: HTTPAPI
    ) throws(Problem) -> (ChangeMembers, isDryRun: Bool) {
        try api.expectJSON(request.http)
        var (change, isDryRun) = (
            ChangeMembers { $0.removesUnlisted = true }, try request.parameters.flag(.dryRun)
        )
        let json: JSONValue = try JSONValue(body: request.http.body)
        guard let fields = json.members, json["members"] != nil else {
            throw Problem.invalid("members", "is required")
        }
        for member in fields {
            switch (member.name, member.value) {
            case ("members", .array(let items)):
                for (index, item) in items.enumerated() {
                    change.specs.append(try spec(item, "members[\(index)]"))
                }
            case ("dry_run", .bool(let flag)): isDryRun = flag
            case ("members", _), ("dry_run", _): throw Problem.invalid(member.name, "has the wrong type")
            default: throw Problem.unknownMember(member.name, among: ["members", "dry_run"])
            }
        }
        return (change, isDryRun)
    }

    private static func spec(_ json: JSONValue, _ path: String) throws(Problem) -> MemberSpec {
        guard case .object(let fields) = json else { throw Problem.invalid(path, "must be an object") }
        var member = MemberFields()
        for field in fields {
            switch (field.name, field.value) {
            case ("name", .string(let text)): member.name = text
            case ("peer_url", .string(let text)): member.url = text
            case ("role", .string(let text)):
                member.role = RequestedRole(.text(text))
                if member.role == nil { throw Problem.invalid(path + ".role", "must be voter or learner") }
            case ("name", _), ("peer_url", _), ("role", _):
                throw Problem.invalid("\(path).\(field.name)", "must be a string")
            default:
                throw Problem.unknownMember(
                    field.name, under: path + ".", among: ["name", "peer_url", "role"])
            }
        }
        return try member.spec(.either)
    }

    /// Renders the affected members and the progress of the change.
    fileprivate static func form(of change: ChangeMembers, status: MembershipStatus?) -> ActionRenderer {
        ActionRenderer { api, result, plan, context in
            guard let list = result as? ClusterMembers else { return nil }
            let code = change.specs.last?.presence == .new ? 201 : 200
            return api.writeResponse(plan, status: code, revision: context.revision, context: context) {
                json in
                if !change.removesUnlisted, let name = change.specs.last?.name,
                    let member = list.all.last(where: { $0.name == name })
                {
                    write(member, to: &json)
                } else {
                    json.name("members")
                    json.beginArray()
                    for member in list.active {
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

    static func write(_ member: ClusterMember, to json: inout JSONWriter) {
        json.field("name", member.name)
        json.field("id", member.id.description)
        json.field("peer_url", member.url)
        json.field("wanted", member.role.targetRoleName)
    }

    // MARK: Dry runs

    private static func dryRun(_ change: ChangeMembers) -> ReadQuery {
        .lookup { keyspace, _ in
            let current = keyspace.memberList
            var proposed = current
            do throws(MembershipRejection) { try change.change(&proposed) } catch {
                return .rejected(.member(error))
            }
            if let rejection = keyspace.secretRejection(ofMembers: proposed) {
                return .rejected(.member(rejection))
            }
            if let rejection = keyspace.namespaceRejection(ofMembers: proposed) {
                return .rejected(.namespace(rejection))
            }
            func voters(_ list: ClusterMembers) -> [NodeID] {
                list.active.filter { $0.role == .voter }.map(\.id)
            }
            let (before, after) = (voters(current), voters(proposed))
            func names(_ isNamed: (ClusterMember) -> Bool) -> [String] {
                proposed.all.filter(isNamed).map(\.name)
            }
            func part(_ member: ClusterMember) -> DesiredRole? {
                current.all.first { $0.id == member.id }?.role
            }
            return .json { json in
                json.field("join", names { part($0) == nil })
                json.field("leave", names { $0.role == .leaver && part($0) != .leaver })
                json.field("promote", names { $0.role == .voter && part($0) == .learner })
                json.field("demote", names { $0.role == .learner && part($0) == .voter })
                json.field("voters", names { after.contains($0.id) })
                json.field("quorum", after.count / 2 + 1)
                // During the change, joint consensus needs a majority of both the old and the new voters, so
                // the smaller failure tolerance applies.
                json.field("may_fail_meanwhile", min((before.count - 1) / 2, (after.count - 1) / 2))
                json.field("may_fail_then", (after.count - 1) / 2)
            }
        }
    }
}

extension WritePlan {
    /// Returns a copy of this membership write whose response also reports `status`.
    package func reporting(_ status: MembershipStatus) -> WritePlan {
        guard let change = membershipChange else { return self }
        var plan = self
        plan.responseKind = .act(RouteEntry.form(of: change, status: status))
        // If the change is not committed yet, ignore `Prefer: return=minimal`. A response without a body
        // would look like success.
        if status != .committed { plan.traits.flags.remove(.minimal) }
        return plan
    }
}

extension DesiredRole {
    /// The target role as responses show it.
    package var targetRoleName: String {
        switch self {
        case .voter: "voter"
        case .learner: "learner"
        case .leaver: "gone"
        }
    }
}

extension HTTPAPI {
    /// Converts a rejected membership change to an HTTP error (`Problem`).
    static func problem(_ rejection: MembershipRejection) -> Problem {
        switch rejection {
        case .notFound(let name):
            Problem(.memberNotFound, "there is no member '\(name)'; to add a member, give its peer_url")
                .with("member", .text(name))
        case .exists(let name):
            Problem(.alreadyExists, "a member named '\(name)' already exists").with("member", .text(name))
        case .duplicateURL(let url, let name):
            Problem(.alreadyExists, "the member '\(name)' already has the URL \(url)").with(
                "member", .text(name))
        case .noVoter: Problem(.unsafeMembership, "the change would leave no voters")
        case .tooMany: Problem(.quotaExceeded, "a cluster can have at most 1000 members")
        case .lacksSecret(let name):
            Problem(
                .invalid,
                "'\(name)' lacks the cluster's secret, so it can only be a host: a voter, or its "
                    + "replacement, joins with --secret-file instead of a join token")
        case .otherReplacement(let name):
            Problem(
                .permissionDenied,
                name.isEmpty
                    ? "the join token may not replace that member, or its replacement is over: create one "
                        + "with parley token create --join --replace NAME"
                    : "the join token can only replace '\(name)': add --replace \(name)")
        case .unsupportedByCluster:
            Problem(
                .unsafeMembership,
                "membership cannot change until all nodes have run this release at the same time; "
                    + "level_waits_for in GET /cluster lists the missing nodes")
        }
    }
}
