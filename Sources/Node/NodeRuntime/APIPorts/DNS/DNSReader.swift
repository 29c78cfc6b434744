import API
import Admission
import ConsulAPI
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// Answers lookups from the replicas of one event loop. Without a quorum, their last state counts.
///
/// The unchecked conformance is safe: only that loop uses it.
final class DNSReader: @unchecked Sendable {
    /// How current the state behind a response is.
    struct Freshness: Sendable {
        /// Whether the namespace was quiescent, and may soon be confirmed by its leader.
        var isWaking: Bool = false
        /// Whether the node may be cut off, so that others may know better.
        var isDoubtful: Bool = false
        /// Describes the age of a state that no leader has confirmed recently.
        var staleness: String?
    }

    struct Result: Sendable {
        let lookup: ServiceZone.Lookup
        var freshness: Freshness = Freshness()

        init(_ lookup: ServiceZone.Lookup) { self.lookup = lookup }
    }

    static let unconfirmed: ServiceZone.Lookup = .unavailable(reason: "no leader confirms this node's state")
    /// The lag, in election timeouts, from which a state counts as stale. An election takes less time.
    private static let staleTimeouts: Int = 4

    private let port: DNSPort
    private let doubtfulLag: Instant.TimeAmount
    private let staleLag: Instant.TimeAmount
    private let records: DNSRecords
    /// The replicas that answer from the state on their disk; nil stands for the root. They keep doing so
    /// between the return of a leader and their catching up.
    private var restoredGroups: Set<GroupID?> = []

    init(_ port: DNSPort, _ configuration: NodeConfiguration) {
        self.port = port
        doubtfulLag = configuration.electionTimeout
        staleLag = configuration.electionTimeout * Self.staleTimeouts
        records = DNSRecords(configuration)
    }

    func read(_ subject: ServiceZone.Subject, from replica: NamespaceReplica, nodes: MemberList) -> Result {
        replica.recordActivity()
        let group: GroupID = replica.namespace.group
        var result: Result =
            mayAnswer(replica.hosted, of: group)
            ? read(subject, from: replica.hosted, of: group, nodes: nodes) : Result(Self.unconfirmed)
        result.freshness.isWaking =
            replica.isWaking && lag(of: replica.hosted) > min(doubtfulLag, port.maxLag ?? doubtfulLag)
        return result
    }

    func read(
        _ subject: ServiceZone.Subject, from replica: HostedReplica, of group: GroupID? = nil,
        nodes: MemberList
    )
        -> Result
    {
        let namespace: String = replica.configuration.namespace ?? Namespace.defaultName
        let source: DNSRecords.Source = DNSRecords.Source(group: group, core: replica.core, nodes: nodes) {
            [port] in !port.namesPublicServices || port.publishes($0, in: namespace)
        }
        var result: Result = Result(records.lookUp(subject, in: source))
        result.freshness.isDoubtful = isDoubtful(replica)
        if lag(of: replica) >= staleLag {
            let bound: String = replica.admission.knowsAuthState ? "" : "over "
            result.freshness.staleness =
                "last confirmed \(bound)\(lag(of: replica).milliseconds / 1_000) s ago"
        }
        return result
    }

    func isDoubtful(_ replica: HostedReplica) -> Bool { lag(of: replica) > doubtfulLag }

    /// For a replica that no leader has confirmed yet, this is the time since it started.
    private func lag(of replica: HostedReplica) -> Instant.TimeAmount {
        replica.now - replica.staleness.currentAsOf
    }

    func mayAnswer(_ replica: HostedReplica, of group: GroupID?) -> Bool {
        guard replica.staleness.permanentOutage == nil, replica.environment.failure == nil else {
            return false
        }
        if replica.admission.knowsAuthState { return port.maxLag.map { lag(of: replica) <= $0 } ?? true }
        // The state on disk has an unknown age, and an incomplete one would deny services that exist.
        guard port.maxLag == nil, replica.core.missingVote == nil, replica.core.isServing else {
            return false
        }
        // Unless the public services are listed, they depend on whether authentication is still off.
        let isPublic: Bool = group != nil || port.namesPublicServices || replica.admission.servesData
        if isPublic, replica.core.leaderHint == nil, lag(of: replica) >= staleLag {
            restoredGroups.insert(group)
        }
        return restoredGroups.contains(group)
    }
}
