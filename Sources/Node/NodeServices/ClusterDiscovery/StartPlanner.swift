import NodeSettings
import Primitives

/// A URL at which a running cluster may be found.
struct Seed: Sendable, Equatable {
    enum Source: Sendable, Equatable {
        /// Listed in `--join`.
        case join
        /// Listed in `--cluster` under this name.
        case listed(name: String)
        /// A node of this cluster has sent messages from this URL.
        case caller(ClusterID)
    }

    var url: String
    var source: Source
}

/// The result of requesting the `ClusterView` from a URL.
enum PeerProbeResult: Sendable, Equatable {
    case view(ClusterView)
    /// The probe reached this very process, so the URL is an alias of its own address.
    case ownProcess
    /// The response was not a `ClusterView`.
    case unsupported
    /// The peer requires credentials, and has no member with this node's name.
    case notMember
    /// The peer requires credentials, and has the same name as this node.
    case sameName
    /// The peer requires credentials that this node could not provide, for this reason.
    case refused(String)
    case unreachable(String)
}

/// How a node with an empty data directory starts.
enum StartPlan: Sendable, Equatable {
    /// Start as the flags specify: bootstrap a cluster, or catch up as an initial member under the initial
    /// ID.
    case asConfigured
    /// This node is already a member. It copies a checkpoint from the URL `from`, and does not vote until it
    /// has caught up.
    case rejoin(as: NodeID, from: String)
    /// Ask these nodes to add this one, replacing the named member if there is one, and with `reusesURL` the
    /// host that had this node's URL.
    case join(through: [String], replacing: String?, reusesURL: Bool = false)
    /// No decision is possible yet, for this reason.
    case wait(String)
}

/// Decides how a node with an empty data directory starts, so that the same flags work for its whole
/// lifetime.
package struct StartPlanner: Sendable {
    private let configuration: NodeConfiguration
    /// The members and IDs that the flags define for a bootstrap.
    private let listed: MemberList
    /// Why the node may only enter an existing cluster; nil if it may also bootstrap one.
    let bootstrapRisk: String?

    init(_ configuration: NodeConfiguration) throws(StartError) {
        self.configuration = configuration
        listed = try MemberList(configuration)
        bootstrapRisk = configuration.bootstrapRisk
    }

    /// Whether `--cluster` names this node among others, so that it may bootstrap with them.
    package var bootstrapsWithPeers: Bool { listed.members.count > 1 }

    /// Whether an empty node runs at once, and looks for a running cluster meanwhile.
    package var startsAtOnce: Bool {
        bootstrapsWithPeers && bootstrapRisk == nil && configuration.scheduledBackups == nil
    }

    /// Whether a peer has this cluster's data, so that no bootstrap can succeed.
    func hasData(_ result: PeerProbeResult) -> Bool {
        guard case .view(let view) = result, view.cluster == listed.cluster else { return false }
        return view.isCurrent || view.appliedIndex > .zero
    }

    /// Whether the node bootstraps a cluster by itself if it finds none.
    var bootstrapsAlone: Bool { configuration.bootstrapsAlone }

    /// The URLs from `--join` and `--cluster` at which a running cluster may be found.
    var seeds: [Seed] {
        let listedSeeds = listed.peers.map { Seed(url: $0.url, source: .listed(name: $0.name)) }
        return joinURLs.map { Seed(url: $0, source: .join) }
            + listedSeeds.filter { !joinURLs.contains($0.url) }
    }

    private var joinURLs: [String] { configuration.otherJoinURLs }

    /// Probes the seed URLs in order, until one response determines how this node starts.
    func plan(callers: [Seed], probe: (String) -> PeerProbeResult) -> StartPlan {
        var reasons: [String] = []
        for seed in seeds + callers {
            switch plan(seed, probe(seed.url), probe) {
            case .wait(let reason)?: reasons.append("\(seed.url) \(reason)")
            case let plan?: return plan
            case nil: break
            }
        }
        if let bootstrapRisk, reasons.isEmpty, bootstrapsWithPeers || bootstrapsAlone {
            return .wait("no member runs one, and \(bootstrapRisk)")
        }
        // No running cluster was found. Starting is safe for an initial member, because the bootstrap
        // protocol proceeds only if all initial members are empty.
        if bootstrapsWithPeers || (bootstrapsAlone && reasons.isEmpty) { return .asConfigured }
        return .wait(
            reasons.isEmpty
                ? "every URL in --join points to this node itself" : reasons.joined(separator: "; "))
    }

    /// Decides how to start, given the result of probing one seed URL. Returns nil if the result says nothing
    /// about this node's cluster.
    private func plan(_ seed: Seed, _ result: PeerProbeResult, _ probe: (String) -> PeerProbeResult)
        -> StartPlan?
    {
        let isRelevant = seed.source == .join || seed.source == .caller(listed.cluster)
        switch result {
        case .ownProcess: return nil
        case .unreachable(let reason): return isRelevant ? .wait("can't be reached: \(reason)") : nil
        case .refused(let reason): return isRelevant ? .wait(reason) : nil
        case .unsupported where seed.source == .join, .notMember where seed.source == .join:
            return admission(replacing: configuration.replaces)
        case .notMember: return nil
        case .sameName: return isRelevant ? .wait("is another node that has this node's name") : nil
        case .unsupported:
            return isRelevant ? .wait("does not describe its cluster") : nil
        case .view(let view):
            guard isSameCluster(view, at: seed) else { return nil }
            guard view.isCurrent else { return .wait("has no leader") }
            // Prefer copying the state from the leader, as a Raft snapshot would, because a follower's state
            // may have diverged.
            if let url = view.leaderURL, case .view(let leader) = probe(url), leader.isCurrent,
                leader.cluster == view.cluster
            {
                return plan(in: leader, at: Seed(url: url, source: seed.source), probe)
            }
            return plan(in: view, at: seed, probe)
        }
    }

    /// Whether a view is of this node's cluster, and not of another one that has reused an address.
    private func isSameCluster(_ view: ClusterView, at seed: Seed) -> Bool {
        let hasSameName = view.cluster == listed.cluster || view.clusterName == configuration.clusterName
        switch seed.source {
        case .join: return true
        case .listed(let name): return hasSameName && view.node == name
        case .caller: return hasSameName && view.member(named: configuration.name) != nil
        }
    }

    private func plan(in view: ClusterView, at seed: Seed, _ probe: (String) -> PeerProbeResult) -> StartPlan?
    {
        func admission(through seed: Seed, replacing member: String?) -> StartPlan {
            // The probe keeps a wrong `--advertise` from removing a running host.
            let holder: PeerProbeResult? = urlSharedWithHost(in: view).map(probe)
            if case .unreachable(let reason)? = holder {
                return .wait("lists another host at this node's URL, which can't be reached: \(reason)")
            }
            return self.admission(through: seed, replacing: member, reusesURL: holder == .ownProcess)
        }
        let isInitialMember = bootstrapsWithPeers && view.cluster == listed.cluster
        guard let member = view.member(named: configuration.name) else {
            // Until the member list is committed, the members are the initial ones.
            if isInitialMember, view.members.isEmpty { return .asConfigured }
            return admission(through: seed, replacing: configuration.replaces)
        }
        if isInitialMember, member.id == listed.localID { return .asConfigured }
        if seed.source == .join, configuration.replaces == member.name {
            return admission(through: seed, replacing: member.name)
        }
        let rejoin = StartPlan.rejoin(as: member.id, from: seed.url)
        if member.url == listed.localMember.url || member.url == configuration.advertise { return rejoin }
        let holder = probe(member.url)
        if holder == .ownProcess { return rejoin }
        if case .caller = seed.source { return nil }
        // Two processes must never share a node ID. If the other process with this name is running, the join
        // request fails because the name is taken.
        switch holder {
        case .view(let other) where other.node == member.name: return admission(through: seed, replacing: nil)
        case .unsupported, .sameName: return admission(through: seed, replacing: nil)
        default: return admission(through: seed, replacing: member.name)
        }
    }

    private func urlSharedWithHost(in view: ClusterView) -> String? {
        view.members.first {
            $0.isDisposable && ![configuration.name, configuration.replaces].contains($0.name)
                && [listed.localMember.url, configuration.advertise].contains($0.url)
        }?.url
    }

    private func admission(through seed: Seed? = nil, replacing member: String?, reusesURL: Bool = false)
        -> StartPlan
    {
        let first = seed.map { [$0.url] } ?? []
        return .join(
            through: first + joinURLs.filter { !first.contains($0) }, replacing: member, reusesURL: reusesURL)
    }
}
