import Primitives

/// The rules by which entries are applied at a format level. No other code in the store knows a level below
/// ``FormatLevel/oldestServed``, from which on every flag is true.
///
/// Logs and incremental backups still hold entries of lower levels, and those must keep their effect: even
/// the numbers that they draw name timers in later entries. So a flag's level must never change.
package struct ReplayRules: Sendable {
    /// The rules of every replica that serves requests.
    package static let current: ReplayRules = ReplayRules(level: .newest)

    private let level: UInt16

    init(level: FormatLevel) { self.level = level.rawValue }

    // MARK: Keys and leases

    /// A timer detaches the keys of a large range deletion from their leases.
    var sweepsLeases: Bool { level >= 2 }
    var compactsWriteOrder: Bool { level >= 3 }
    var recordsCompactedDeletions: Bool { level >= 4 }
    var recordsTimeOfCounterJump: Bool { level >= 4 }
    var recordsTimeOfCompaction: Bool { level >= 5 }
    var recordsClockSteps: Bool { level >= 5 }
    /// A put leaves a key in its Consul session, and Consul's writes detach it from any other lease.
    var keepsSessionsOnPut: Bool { level >= 5 }
    /// The state has a digest of its log, and the cluster's backup setting.
    var chainsBackups: Bool { level >= 6 }
    var rejectsLeasesOnLockedKeys: Bool { level >= 6 }
    var keepsLeaseOnIncrement: Bool { level >= 6 }
    var seedsTokens: Bool { level >= 6 }
    var choosesCounterTimes: Bool { level >= 6 }
    /// Waiters and arrivals at barriers expire, and an arrival is withdrawn when its wait ends.
    var expiresWaiters: Bool { level >= 6 }

    // MARK: Access

    var checksOwners: Bool { level >= 3 }
    /// A token with selected roles still has the deny grants of all its user's roles.
    var tokensInheritDenials: Bool { level >= 3 }
    /// Namespaces get no copies of logins, and old logins make room for new ones.
    var keepsLoginsInRoot: Bool { level >= 5 }
    /// A write that repeats the stored settings changes nothing.
    var ignoresRepeatedSettings: Bool { level >= 5 }
    /// The roles of an issuer's user follow from its stored claims, issuers have quotas, and users can be
    /// suspended.
    var tracksSubjects: Bool { level >= 6 }
    /// What referred to a removed user, role or namespace does not apply to the next one of its name.
    var forgetsRemovedNames: Bool { level >= 6 }
    /// Owner labels can be replaced, and cover namespaces and queues. Access control has transactions.
    var adoptsSettings: Bool { level >= 6 }
    /// An issuer can have a client secret, and its metadata list its features.
    var storesProviderDetails: Bool { level >= 6 }
    /// Nodes can join with a join token, and get their certificates from the cluster.
    var certifiesHosts: Bool { level >= 6 }
    /// Removing a host that has expired keeps it from returning.
    var removesExpiredHosts: Bool { level >= 6 }

    // MARK: Tasks and groups

    var deduplicatesTasksByKind: Bool { level >= 3 }
    /// Dedupe ids are per kind without authentication too, and failed or cancelled tasks hold none.
    var narrowsDeduplication: Bool { level >= 6 }
    var postponesRunsWhenFull: Bool { level >= 6 }
    var indexesRetryableTasks: Bool { level >= 4 }
    var recordsLostWorkers: Bool { level >= 5 }
    var recordsScheduleOwners: Bool { level >= 5 }
    var marksSuccessors: Bool { level >= 5 }
    /// A holder that is replaced or evicted by another client's request has its TTL to stop.
    var revokesGracefully: Bool { level >= 6 }

    // MARK: Messages

    var hasTopics: Bool { level >= 6 }
    /// Inboxes, participants' states and atomic broadcasts are sequences.
    var hasInboxes: Bool { level >= 6 }

    // MARK: Services

    var propagatesHostHealth: Bool { level >= 4 }
    var indexesChangesOfNodes: Bool { level >= 5 }

    // MARK: Namespaces

    var checksNodeCapacity: Bool { level >= 4 }
    /// A change of members gives an unreachable node a replica only in place of a removed one.
    var avoidsUnreachableNodes: Bool { level >= 4 }
    var reportsGrantsOnDeletion: Bool { level >= 4 }
    var reportsGrantsOnCreation: Bool { level >= 5 }
    /// Moving a replica of a namespace that is not ready restarts its creation.
    var restartsCreationOnMove: Bool { level >= 5 }
    /// The state records what the lock delay after a restore needs.
    var delaysLocksAfterRestore: Bool { level >= 5 }
    /// A new namespace grants nothing that a client of a deleted one with its name may still hold.
    var awaitsDeletedHolders: Bool { level >= 6 }
    /// The lock delay names many keys exactly, and spares the other keys that have a long lease.
    var sparesLeasedData: Bool { level >= 6 }
    /// A restored state records the time at which it has left each of its ancestors.
    var recordsForks: Bool { level >= 6 }
    var dividesQuotas: Bool { level >= 6 }
    /// A pin passes only to a node's replacement. A restore onto other nodes ends it.
    var keepsPins: Bool { level >= 6 }
    /// A new replica prefers the nodes with the fewest others of its namespace.
    var spreadsShards: Bool { level >= 6 }
}

extension Coordination {
    /// The keyspace's rules, for code that has only the rows.
    var rules: ReplayRules { ReplayRules(level: value(RowKey(.agreedLevel)) ?? .first) }
}

extension Keyspace {
    var rules: ReplayRules { ReplayRules(level: agreedLevel) }

    /// Adds the rows that the current rules expect, and that entries under the `old` ones did not write.
    mutating func backfill(since old: ReplayRules) {
        if !old.indexesRetryableTasks, rules.indexesRetryableTasks { coordination.indexRetryableTasks() }
        if !old.recordsCompactedDeletions { resetCompactedDeletions() }
        if !old.propagatesHostHealth { propagateHealthOfAllHosts() }
        if !old.delaysLocksAfterRestore, rules.delaysLocksAfterRestore { recordLongestLease() }
        if !old.sparesLeasedData, rules.sparesLeasedData { recordExistingLockKeys() }
        if !old.expiresWaiters, rules.expiresWaiters { startWaiterLeases() }
        if !old.seedsTokens, rules.seedsTokens { coordination.seedTokens(at: lastTime) }
        if !old.hasInboxes, rules.hasInboxes { coordination.convertLevel5Inboxes() }
        if !old.forgetsRemovedNames, rules.forgetsRemovedNames { forgetRemovedNames() }
        if !old.tracksSubjects, rules.tracksSubjects { indexSubjects() }
        // Namespaces then update their copies, and drop the users of others.
        if !old.keepsLoginsInRoot, rules.keepsLoginsInRoot, access.isBootstrapped { recordAccessChange() }
        // The cached permissions were resolved by the old rules.
        recentPrincipals = []
    }
}
