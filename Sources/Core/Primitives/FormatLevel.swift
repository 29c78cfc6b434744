// During a rolling upgrade, nodes of two releases run together. Each data format that the older release can't
// read is assigned a format level (a version number), and is written only after the cluster has agreed on
// that level.

/// A format version: a build can read every command, row, checkpoint and message up to its level.
///
/// A cluster starts at ``first``. When all members support a higher level, the leader records it in the log,
/// and older releases can no longer participate.
public struct FormatLevel: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// The number of the level.
    public let rawValue: UInt16

    /// The level with this number.
    public init(_ rawValue: UInt16) { self.rawValue = rawValue }

    /// The level of releases that predate format levels.
    public static let first = FormatLevel(1)
    /// Allows the wall-clock time recorded in the log to move backwards, after a wrong clock is corrected.
    public static let timeTurnsBack = FormatLevel(2)
    /// Adds content types to values.
    public static let contentTypes = FormatLevel(2)
    /// Adds membership changes.
    public static let members = FormatLevel(2)
    /// Adds peer authentication with the cluster key.
    public static let provenPeers = FormatLevel(2)
    /// Adds users, roles, tokens, limits and quotas.
    public static let users = FormatLevel(2)
    /// Adds incremental cleanup of a lease's attached keys after a very large number of them are deleted.
    public static let sweptLeases = FormatLevel(2)
    /// Adds the history ID to the state: the cluster's random identity, chosen at each bootstrap or restore.
    public static let historyIdentity = FormatLevel(3)
    /// Adds the exchange of state digests between replicas.
    public static let stateDigests = FormatLevel(3)
    /// Adds a memory budget for caches to the state.
    public static let cacheBudget = FormatLevel(3)
    /// Lets a new process take over a member's name in a worker group, and fence off the previous process.
    public static let memberFencing = FormatLevel(3)
    /// Adds peer authentication with a generated secret, and encrypted datagrams.
    public static let peerSecret = FormatLevel(3)
    /// Adds ownership to leases, requests and derived tokens. Writes are checked against the owner.
    public static let owners = FormatLevel(3)
    /// Adds namespaces, and grants that name one.
    public static let namespaces = FormatLevel(3)
    /// Adds the operations behind the etcd API, and grants on key ranges.
    public static let etcdAPI = FormatLevel(3)
    /// Adds the service registry, grants on services, and heartbeats between nodes.
    public static let services = FormatLevel(3)
    /// Adds the sessions, key attributes and transactions of the Consul API.
    public static let consulAPI = FormatLevel(3)
    /// Adds the retry of failed and cancelled tasks.
    public static let taskRetry = FormatLevel(3)
    /// Adds time zones to schedules.
    public static let timeZones = FormatLevel(3)
    /// Adds a command that frees many expired key versions.
    public static let freeHistory = FormatLevel(3)
    /// Adds a grace period for renewable resources after a loss of quorum.
    public static let outageGrace = FormatLevel(4)
    /// Adds the nodes' disk and descriptor capacity to the catalogue, and placement that considers them.
    public static let nodeCapacity = FormatLevel(4)
    /// Adds a size limit to namespaces.
    public static let namespaceLimits = FormatLevel(4)
    /// Adds time limits to tasks, a longer retention and bulk retry of failed tasks, and paused schedules.
    public static let taskControl = FormatLevel(4)
    /// Adds the renewal of login tokens.
    public static let tokenRenewal: FormatLevel = FormatLevel(4)
    /// Adds etcd transactions with more than 1,024 operations.
    public static let largeTransactions: FormatLevel = FormatLevel(4)
    /// Adds probes by followers, gRPC checks, and the bodies, redirects and TLS options of checks.
    public static let extendedProbes: FormatLevel = FormatLevel(4)
    /// Adds the identity and health of hosts to the registry, tagged addresses, and names with punctuation.
    public static let serviceHosts: FormatLevel = FormatLevel(4)
    /// Adds a summary of the deletions that have left the revision history.
    public static let compactedDeletions: FormatLevel = FormatLevel(4)
    /// Adds restores into a running cluster, and the recovery of a namespace that has lost its quorum.
    public static let onlineRestore: FormatLevel = FormatLevel(4)
    /// Adds the ancestors of a history, the lock delay after a restore, and restores that wait for hosts.
    public static let safeRestore: FormatLevel = FormatLevel(5)
    /// Adds the steps of the clock, and the time of the compact revision.
    public static let clockSteps: FormatLevel = FormatLevel(5)
    /// From this level on, a node accepts channels.
    public static let peerChannels: FormatLevel = FormatLevel(5)
    /// Adds the backoff of a task, its isolation after a lost attempt, and bulk cancellation.
    public static let taskFailures: FormatLevel = FormatLevel(5)
    /// Adds a `traceparent` to tasks and queue messages.
    public static let storedTraces: FormatLevel = FormatLevel(5)
    /// Adds a leave that names the group member's lease, and marks members that have replaced another.
    public static let fencedLeave: FormatLevel = FormatLevel(5)
    /// Adds leader zones, and the removal of dead hosts.
    public static let fleet: FormatLevel = FormatLevel(5)
    /// Adds the owners of schedules, and reports the grants that a recreated namespace inherits.
    public static let staleGrants: FormatLevel = FormatLevel(5)
    /// Adds the failure of hosts, further registration fields, and Consul locks that outlast other puts.
    public static let hostLiveness: FormatLevel = FormatLevel(5)
    /// Conditional changes of settings, and results that say when a change had no effect.
    public static let conditionalSettings: FormatLevel = FormatLevel(5)
    /// A maximum lifetime for a user's tokens.
    public static let tokenLifetimes: FormatLevel = FormatLevel(5)
    /// Keeps logins and other tenants' users out of namespaces, and adds the last use of tokens.
    public static let rootLogins: FormatLevel = FormatLevel(5)
    /// Adds the replacement of the peer secret after a removal, and the members' own keys.
    public static let secretRotation: FormatLevel = FormatLevel(5)
    /// Adds issuers, bindings and logins with a JWT.
    public static let issuers: FormatLevel = FormatLevel(5)
    /// Adds the sender's timestamps and global snapshots to atomic broadcasts.
    public static let stampedAnnouncements: FormatLevel = FormatLevel(5)
    /// Adds the deduplication of writes by the ID that the first node assigns.
    public static let writeIDs: FormatLevel = FormatLevel(6)

    /// Adds the signs of life on channels and relayed streams, and followers' reports on their leader.
    public static let liveChannels: FormatLevel = FormatLevel(6)

    /// The highest level that this build reads.
    public static let newest: FormatLevel = FormatLevel(6)

    /// Orders by number.
    public static func < (a: FormatLevel, b: FormatLevel) -> Bool { a.rawValue < b.rawValue }

    /// The level's number as text.
    public var description: String { "\(rawValue)" }
}
