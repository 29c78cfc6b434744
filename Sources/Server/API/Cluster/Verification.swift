// `GET /verify`, which compares the hashes (digests) of all replicas' states at one log index.

public import HTTP
import JSON
public import Primitives
import Store

/// The result of comparing the replicas' states.
public struct Verification: Sendable {
    /// One member's verification status.
    public enum Status: String, Sendable {
        /// The member's digest matches the majority's digest, or all reported digests are equal.
        case agrees
        /// The member's digest differs from the majority's.
        case diverged
        /// The digests differ, and none has a majority.
        case undecided
        /// The member had already stopped serving requests, because its data cannot be trusted.
        case outOfService = "out_of_service"
        /// The member did not respond.
        case unreachable
        /// The member did not apply the log up to the compared index in time.
        case behind
        /// The member responded but computed no digest.
        case skipped
    }

    /// One member's result.
    public struct Member: Sendable {
        let name: String
        let status: Status
        let index: LogIndex?
        let digest: UInt64?

        /// Creates a result. `index` is the log index at which the digest was computed or, for a member that
        /// is behind, its last applied index.
        public init(name: String, status: Status, index: LogIndex?, digest: UInt64?) {
            (self.name, self.status, self.index, self.digest) = (name, status, index, digest)
        }
    }

    let index: LogIndex
    let members: [Member]

    /// Creates the result of comparing the members' states at this log index.
    public init(index: LogIndex, members: [Member]) { (self.index, self.members) = (index, members) }

    /// The overall result: `consistent`, `diverged`, or `incomplete` if no member has diverged but some
    /// digests are missing.
    var result: String {
        if members.contains(where: { [.diverged, .undecided, .outOfService].contains($0.status) }) {
            return "diverged"
        }
        return members.allSatisfy { $0.status == .agrees } ? "consistent" : "incomplete"
    }

    /// A one-line summary of the result.
    public var detail: String {
        let clauses: [(Status, String)] = [
            (.diverged, "diverged from the majority at index \(index), and taken out of service"),
            (.undecided, "digest mismatch at index \(index), and no majority to say which has diverged"),
            (.outOfService, "out of service, as parley doctor explains"),
            (.unreachable, "unreachable, so not verified"),
            (.behind, "behind index \(index), so not verified"),
            (.skipped, "computed no digest, for lack of memory or time"),
        ]
        let problems = clauses.compactMap { status, text in
            let names = members.filter { $0.status == status }.map(\.name)
            return names.isEmpty ? nil : "\(names.joined(separator: ", ")): \(text)"
        }
        guard problems.isEmpty else { return problems.joined(separator: "; ") }
        return members.count == 1
            ? "the cluster has only one member, so there is no other replica to compare with"
            : "all \(members.count) members agree at index \(index)"
    }
}

extension RouteEntry {
    static let verification: [RouteEntry] = [
        RouteEntry("verify", .get, "/verify", .admin(.cluster), [.timeout]) { api, request throws(Problem) in
            // Use a longer default timeout, because hashing a large state takes a while.
            let timeout =
                request.parameters[.timeout] == nil
                ? api.settings.limits.maximumTimeout : try api.timeout(request.parameters)
            let freshness = ReadConsistency(
                level: .stale(maxLag: nil, orLinearizable: false), timeout: timeout)
            return .local(
                LocalPlan(view: .verify, freshness: freshness, traits: request.traits, target: request.target)
            )
        }
        .parameter(.timeout, .longTimeout)
        .errors(.upgradeUnfinished, .noLeader, .noQuorum)
    ]
    .scope(.namespace)
}

extension HTTPAPI {
    /// Renders the result of a comparison. The status is 200 whether or not the members agree.
    public func render(
        _ verification: Verification, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("result", verification.result)
            json.field("detail", verification.detail)
            json.field("index", verification.index.rawValue)
            json.name("members")
            json.beginArray()
            for member in verification.members {
                json.beginObject()
                json.field("name", member.name)
                json.field("status", member.status.rawValue)
                if let index = member.index { json.field("index", index.rawValue) }
                if let digest = member.digest { json.field("digest", hexadecimal(digest, digits: 16)) }
                json.endObject()
            }
            json.endArray()
            json.endObject()
        }
    }
}
