// All query parameters in one type. Each route lists the ones that it accepts, and rejects all others.

/// A query parameter. The raw value is its name in the URL.
public enum Parameter: String, Sendable, CaseIterable {
    // Reads
    case consistency, maxLag = "max_lag", or, minRevision = "min_revision", rev, timeout
    case wait, after, meta, history, at
    // Lists
    case prefix, start, end, keys, count, delimiter, limit, cursor, sort, order, since
    // Writes
    case ifRevision = "if_rev", ifAbsent = "if_absent", prev, mustExist = "must_exist", op, by, all, mode
    case revision, keep, dryRun = "dry_run"
    case maxAge = "max_age", minRevisions = "min_revisions", maxRevisions = "max_revisions"
    case maxBytes = "max_bytes"
    case redirect, forward, fence
    // Leases
    case ttl, lease, keepLease = "keep_lease", name, onExpire = "on_expire", lockDelay = "lock_delay"
    case hold, onDisconnect = "on_disconnect", passive
    // Locks, elections and semaphores
    case owner, token, candidate, value, priority, permits, force
    // Nodes and messages
    case to, channel, from, max, ack, id, upto, abstraction, topic, delivery, ordering, scope
    case algorithm, subject
    // Clocks
    case uncertainty
    // Faults
    case `for`
    // Watches
    case key, snapshot, only, bookmarks
    // Health
    case verbose, exclude, full
    // Queues and barriers
    case delay, dedupe, visibility, consumer, receipt
    case parties, generations, generation, member
    // Participants and nodes
    case move, node, watch, here
    // Tasks and workers
    case state, kind, kinds, worker, capacity, labels, final
    // Groups
    case partitions, strategy, revocation, partition
    // Services
    case service, tag, passing, status, check, note, reason
    // Users
    case enabled, action, resource, user
    // Namespaces
    case confirm, ns, offset, health
    // Presentation
    case explain, pretty

    /// All parameters by name. This is faster than `init(rawValue:)`, which compares the name with every
    /// case.
    static let byName = Dictionary(uniqueKeysWithValues: allCases.map { ($0.rawValue, $0) })
}

extension Parameter {
    /// The parameters that every route accepts.
    static let presentation: [Parameter] = [.pretty]
    /// The parameters that select a read's consistency.
    static let freshness: [Parameter] = [.consistency, .maxLag, .or, .minRevision, .timeout]
    /// The parameters that control how a write reaches the leader.
    static let routing: [Parameter] = [.timeout, .redirect, .forward, .explain]
    /// The parameters of a write that may be guarded by fencing tokens.
    static let fenced: [Parameter] = [.fence] + routing
    /// The parameters for sending a message.
    static let sending: [Parameter] = [.channel, .from, .delivery, .ordering, .ttl, .key, .wait] + routing
    /// The parameters that select a watch's content and duration.
    static let watching: [Parameter] = [.from, .snapshot, .prev, .only, .keys, .max, .wait, .bookmarks]
    /// The parameters that select a key range.
    static let range: [Parameter] = [.prefix, .start, .end]
}
