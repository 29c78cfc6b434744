import Backups
package import NodeSettings
package import Platform
package import Primitives
import Storage
import Store
import Synchronization

/// Asks a running cluster to add this node and, unless the node has a join token, fills its data directory.
public typealias JoinHandler =
    @Sendable (_ urls: [String], _ replacing: String?, _ reusesURL: Bool) throws -> Void

/// Looks for the cluster of a node whose data directory is empty, and prepares the directory accordingly.
package final class Discovery: Sendable {
    /// How long a node that can't bootstrap looks for its cluster.
    private static let timeout = Instant.TimeAmount.seconds(60)
    /// How long a peer that contacted this node is remembered. A leader sends a request with every heartbeat,
    /// so a longer silence means that it is gone.
    private static let callerLifetime = Instant.TimeAmount.seconds(3)
    private static let maxCallers = 4
    /// While all peers are down, a lost disk looks like a first start.
    private static let bootstrapWarning: String =
        "the data directory is empty: starting a new cluster; if this node belongs to an existing one, stop "
        + "it, empty the directory, and start it with --join and the URL of another member"

    package let planner: StartPlanner
    package let keyring: PeerKeyring
    /// Identifies this process in its responses.
    package let process = hexadecimal(Entropy.seed(), digits: 16)

    private let configuration: NodeConfiguration
    private let admit: JoinHandler
    /// Whether only a ``RejoinMarker`` names the cluster. A join would make this former host a voter.
    private let onlyRejoins: Bool
    private let report: @Sendable (NodeLogEvent) -> Void
    private let callers = Mutex<[(seed: Seed, calledAt: Instant)]>([])
    private let lastUnprovenCall: Mutex<Instant?> = Mutex(nil)

    package init(
        _ configuration: NodeConfiguration, _ keyring: PeerKeyring, admit: @escaping JoinHandler,
        report: @escaping @Sendable (NodeLogEvent) -> Void
    ) throws(StartError) {
        var configuration: NodeConfiguration = configuration
        let markedURL: String? = RejoinMarker(in: configuration.dataDirectory).url
        onlyRejoins = markedURL != nil && configuration.joinURLs.isEmpty
        if let url = markedURL {
            configuration.joinURLs = [url] + configuration.joinURLs.filter { $0 != url }
        }
        planner = try StartPlanner(configuration)
        self.keyring = keyring
        (self.configuration, self.admit, self.report) = (configuration, admit, report)
    }

    /// Records the URL of a peer that has sent messages to this node. That URL may be the only way to find
    /// the cluster when the flags name only former members.
    package func recordCaller(at url: String?, of cluster: ClusterID) {
        guard let url = url.flatMap({ ClusterMember.normalised(url: $0) }) else { return }
        callers.withLock { callers in
            callers.removeAll { $0.seed.url == url }
            callers.append((Seed(url: url, source: .caller(cluster)), Clock.now()))
            callers = callers.suffix(Self.maxCallers)
        }
    }

    /// Records that a sender has treated this node as a member, and could not prove to be a peer. It may be a
    /// stranger, or the cluster of a node that lost its disk, so the node neither follows it nor bootstraps.
    package func recordUnprovenCaller() {
        if configuration.rootPassword != nil { lastUnprovenCall.withLock { $0 = Clock.now() } }
    }

    private var hasUnprovenCaller: Bool {
        lastUnprovenCall.withLock { $0 }.map { Clock.now() - $0 < Self.callerLifetime } == true
    }

    /// Blocks until the node can open its data directory.
    package func prepareDirectory() throws {
        var probe = PeerProbe(configuration, keyring, seeds: self.planner.seeds, process: process)
        var (start, planner, isAdded): (Instant, StartPlanner, Bool) = (Clock.now(), self.planner, false)
        // Before bootstrapping alone, wait for heartbeats from a leader, in case this node is an existing
        // member that has lost its disk.
        if planner.bootstrapsAlone { CurrentThread.sleep(for: min(configuration.heartbeat * 5, .seconds(2))) }
        if planner.bootstrapsAlone, recentCallers.isEmpty, let risk = planner.bootstrapRisk {
            throw StartError.usage(risk)
        }
        var backups: ExistingBackups?
        var nextWarning = start + .seconds(3)
        while true {
            var failure: String
            var hasPeerWithData: Bool = false
            let plan: StartPlan = planner.plan(callers: recentCallers) { url in
                let result: PeerProbeResult = probe.view(at: url)
                if planner.hasData(result) { hasPeerWithData = true }
                return result
            }
            switch plan {
            case .asConfigured where planner.bootstrapsAlone && hasUnprovenCaller:
                failure =
                    "a cluster seems to count this node as a member, but without data the node can't verify "
                    + "that: start it with --join and the URL of another member"
            case .asConfigured:
                if !hasPeerWithData, let obstacle = try backupObstacle(last: &backups) {
                    failure = obstacle
                    break
                }
                if !configuration.isListed { report(.warning(Self.bootstrapWarning)) }
                return
            case .join where onlyRejoins:
                failure = "this host is no longer a member; start it with --join and --as host"
            case .join where isAdded: failure = "the cluster does not list this node as a member"
            case .join(let urls, let replaced, let reusesURL):
                try admit(urls, replaced, reusesURL)
                guard configuration.joinsWithToken else { return }
                var member: NodeConfiguration = configuration
                member.replaces = nil
                (start, planner, isAdded) = (Clock.now(), try StartPlanner(member), true)
                continue
            case .wait(let reason): failure = reason
            case .rejoin(let id, let url):
                do throws(StartError) {
                    return try rejoin(as: id, from: url, &probe)
                } catch {
                    failure = error.message
                }
            }
            failure = "the data directory is empty and no cluster can be joined: \(failure)"
            guard Clock.now() < start + Self.timeout else { throw ClusterUnavailable(description: failure) }
            if Clock.now() >= nextWarning {
                nextWarning = Clock.now() + .seconds(20)
                report(.warning(failure))
            }
            CurrentThread.sleep(for: .milliseconds(200))
        }
    }

    /// Returns why the node must not bootstrap yet: its clients would take the empty store for the truth.
    private func backupObstacle(last: inout ExistingBackups?) throws(StartError) -> String? {
        guard let plan = configuration.scheduledBackups else { return nil }
        if case .unknown? = last { CurrentThread.sleep(for: .seconds(1)) }
        let backups: ExistingBackups = last == .found ? .found : ExistingBackups(in: plan)
        last = backups
        switch backups {
        case .absent: return nil
        case .hidden(let reason):
            report(.warning("can't check whether \(plan.destination) has earlier backups: \(reason)"))
            return nil
        case .unknown(let reason):
            return "a new one starts only if \(plan.destination) has no backups, and it can't be listed: "
                + reason
        case .found:
            let refusal: String =
                "\(plan.destination) has the backups of a cluster, so this node starts no empty one: bring "
                + "the data back with parley restore \(plan.destination), or start empty on purpose with "
                + "another --backup-to, such as a new prefix"
            guard planner.bootstrapsAlone, recentCallers.isEmpty else { return refusal }
            throw .usage(refusal + "; if that cluster is still running, add --join with a member's URL")
        }
    }

    /// Searches for a running cluster while this node waits to bootstrap with no data. Calls `found` if such
    /// a cluster does not list this node under the ID derived from its flags. Stops early when `stop`
    /// receives a value.
    package func watch(until stop: Mailbox<Void>, found: () -> Void) {
        var probe = PeerProbe(configuration, keyring, seeds: planner.seeds, process: process)
        var received: [Void] = []
        // Wait a second before probing. If the peers still know this node under its initial ID, they confirm
        // that within the second, which ends the search.
        stop.wait(until: Clock.now() + .seconds(1), into: &received)
        while received.isEmpty {
            let plan = planner.plan(callers: recentCallers) { url in
                // Check for a stop request before each probe. A probe can take seconds, and the node's
                // shutdown waits for this thread.
                if received.isEmpty { stop.drain(into: &received) }
                return received.isEmpty ? probe.view(at: url) : .unreachable("the search has ended")
            }
            guard received.isEmpty else { return }
            if plan != .asConfigured { return found() }
            stop.wait(until: Clock.now() + .milliseconds(500), into: &received)
        }
    }

    package var seedURLs: [String] { planner.seeds.map(\.url) }

    /// Throws if the node would start among nodes that are too old.
    package func refuseOlderPeers(at urls: [String]) throws {
        guard !urls.isEmpty else { return }
        let keyring: PeerKeyring = try PeerKeyring(name: configuration.name, keys: configuration.clusterKeys)
        keyring.readSecret(in: configuration.dataDirectory)
        var probe: PeerProbe = PeerProbe(configuration, keyring, seeds: planner.seeds, process: process)
        try probe.refuseOlderPeers(at: urls)
    }

    /// Tells a node that this one is back, and requests a newer secret. The status is 0 without a response.
    package func announceReturn(of identity: String, at ownURL: String, to url: String) -> (Int, [UInt8]) {
        var probe = PeerProbe(configuration, keyring, seeds: planner.seeds, process: process)
        return probe.announceReturn(of: identity, at: ownURL, to: url)
    }

    private var recentCallers: [Seed] {
        let now = Clock.now()
        return callers.withLock { $0.filter { now - $0.calledAt < Self.callerLifetime }.map(\.seed) }
    }

    private func rejoin(as id: NodeID, from url: String, _ probe: inout PeerProbe) throws(StartError) {
        report(.notice("the cluster lists this node as a member: copying the state from \(url)"))
        let file = configuration.dataDirectory + "/joining.parley"
        defer { try? Files.remove(file) }
        var nextReport = Clock.now() + .seconds(5)
        func progress(_ work: String, _ bytes: Int, _ total: Int?) {
            guard Clock.now() >= nextReport else { return }
            nextReport = Clock.now() + .seconds(5)
            report(
                .notice("rejoining: \(work) \(bytes >> 20) MiB" + (total.map { " of \($0 >> 20) MiB" } ?? ""))
            )
        }
        do {
            try PosixDisk().createDirectory(configuration.dataDirectory)
        } catch {
            throw .failure("\(error)")
        }
        try probe.saveCheckpoint(from: url, to: file, progress: progress)
        _ = try joinCluster(configuration, as: id.rawValue, with: file, hasVote: false, progress: progress)
        try? Files.remove(configuration.dataDirectory + "/joining")
    }
}

/// A node that needs an existing cluster in order to start could not reach one.
public struct ClusterUnavailable: Error, CustomStringConvertible {
    /// A one-line description of the attempts.
    public let description: String
}
