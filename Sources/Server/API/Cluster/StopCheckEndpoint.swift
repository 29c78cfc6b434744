// `GET /members/{name}/check-stop`, which reports whether every Raft group keeps its quorum without a member.

package import HTTP
import JSON
import Primitives
import Store

package struct StopCheckResult: Sendable {
    /// A group that would have no quorum.
    package struct Risk: Sendable {
        let name: String
        let quorum: Int
        let available: [String]
        let unavailable: [String]

        package init(name: String, quorum: Int, available: [String], unavailable: [String]) {
            self.name = name
            self.quorum = quorum
            self.available = available
            self.unavailable = unavailable
        }
    }

    private static let maxNamedGroups: Int = 8

    let member: String
    let groupCount: Int
    let risks: [Risk]

    package init(member: String, groupCount: Int, risks: [Risk]) {
        self.member = member
        self.groupCount = groupCount
        self.risks = risks
    }

    fileprivate var problem: Problem {
        var names: String = risks.prefix(Self.maxNamedGroups).map(\.name).joined(separator: ", ")
        if risks.count > Self.maxNamedGroups { names += " and \(risks.count - Self.maxNamedGroups) more" }
        let missing: String = Set(risks.flatMap(\.unavailable)).sorted().joined(separator: ", ")
        let cause: String =
            missing.isEmpty
            ? "there are too few other replicas; add voters, or use parley ns set with --replicas or --nodes"
            : "the replicas on \(missing) are unreachable, behind or out of disk space"
        var json: JSONWriter = JSONWriter()
        json.beginArray()
        for risk in risks {
            json.beginObject()
            json.field("name", risk.name)
            json.field("quorum", risk.quorum)
            json.field("available", risk.available)
            json.field("unavailable", risk.unavailable)
            json.endObject()
        }
        json.endArray()
        return Problem(.unsafeStop, "without \(member), \(names) would have no quorum: \(cause)")
            .with("member", .text(member)).with("at_risk", .json(json.take()))
    }
}

extension RouteEntry {
    static let stopCheck: [RouteEntry] = [
        RouteEntry("checkStop", .get, "/members/{name}/check-stop", .read(.cluster), [.timeout]) {
            api, request throws(Problem) in
            .local(
                LocalPlan(
                    view: .stopCheck(try request.name("member name")),
                    freshness: ReadConsistency(
                        level: .linearizable, timeout: try api.timeout(request.parameters)),
                    traits: request.traits, target: request.target))
        }
        .errors(.memberNotFound, .unsafeStop, .noLeader, .noQuorum)
    ]
    // The check covers all namespaces.
    .scope(.cluster)
}

extension HTTPAPI {
    package func render(
        _ result: StopCheckResult, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        guard result.risks.isEmpty else { return problem(result.problem, traits: traits, context: context) }
        return json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("member", result.member)
            json.field("safe", true)
            json.field("groups", result.groupCount)
            // Clients of 0.5.0 expect the field.
            json.field("unverified", [String]())
            json.endObject()
        }
    }
}
