public import Primitives

/// The replicated keyspace, a copy-on-write value that is cheap to copy.
///
/// Every replica applies the same log entries in the same order and reaches a byte-identical state. `let
/// frozen = keyspace` takes a snapshot that can be read for any length of time, on any thread.
public struct Keyspace: Sendable {
    /// The store's current revision. Each command that changes a key increments it. An empty store is at
    /// revision 1.
    public internal(set) var revision = Revision(1)
    /// The oldest readable revision, or zero if nothing has been compacted.
    public internal(set) var compactRevision = Revision.zero
    /// Whether the changes of ``compactRevision`` itself are kept. It is a decoded copy of a row.
    var keepsCompactRevision = false
    /// The index of the last log entry that was applied or skipped.
    public internal(set) var appliedIndex = LogIndex.zero
    /// The term of the last log entry that was applied or skipped.
    public internal(set) var appliedTerm = Term.zero
    /// The term whose further entries leave the ``LogChain`` as it is. It is derived from a row.
    var chainedTerm: Term = .zero
    /// The state machine's current time: the latest leader timestamp of any command applied so far.
    public internal(set) var lastTime = WallTime(milliseconds: 0)
    /// The total size of all keys and current values in bytes.
    public internal(set) var logicalBytes = 0
    /// The number of superseded versions and tombstones.
    public internal(set) var historyCount = 0
    /// The approximate size of superseded versions and tombstones in bytes.
    public internal(set) var historyBytes = 0
    /// The default retention limits of the revision history, and the compaction rate.
    public let limits: Limits
    /// The current retention limits of the revision history: the last configured values, or the defaults from
    /// ``limits``.
    public internal(set) var historyBounds: HistoryBounds
    /// The format level that all members support.
    public internal(set) var agreedLevel = FormatLevel.first
    /// The history ID (the cluster's random identity) and, after a restore, a digest of the restored state. A
    /// cluster that is restored from a backup gets a new history ID.
    public internal(set) var history = HistoryStamp()
    /// The history ID (the cluster's random identity), which changes when the cluster is restored from a
    /// backup. Nil until the cluster has agreed on one.
    public var historyID: HistoryID? { history.id }
    /// The desired cluster membership.
    public internal(set) var memberList = ClusterMembers()
    /// The users, roles and tokens.
    public internal(set) var access = Access()
    /// A cache of the principals of recent commands. It is not part of the replicated state.
    var recentPrincipals: [ResolvedPrincipal?] = []
    /// The user whose coordination command is being applied, or nil between commands. It is set only under
    /// ``ReplayRules/checksOwners``, and is not part of the replicated state.
    var sender: ResolvedPrincipal?
    /// The storage quotas by key prefix.
    var quotas: [Quota] = []
    package internal(set) var sizeLimit: SizeLimit = SizeLimit()
    /// The last write that the size limit rejected, for diagnostics. It is not part of the replicated state.
    package internal(set) var rejectedGrowth: (bytes: Int, time: WallTime)?
    /// The principal whose permissions filter reads from this copy of the keyspace, or nil if all keys are
    /// visible.
    var authorizedReader: AuthorizedReader?

    /// The current version of each key.
    var current: SortedMap<ByKey>
    /// The tombstones of deleted keys whose old versions have not been compacted yet.
    var deleted: SortedMap<ByKey>
    /// The revision history: every change above the compact revision, each with the version that it
    /// superseded. It also holds compacted changes that have not been freed yet.
    var events = EventLog()
    /// The changes that have not yet been added to `deleted` and `events`.
    var backlog = HistoryBacklog()

    /// The results of recent requests.
    var requests = RequestLog()
    var relayedWrites: DuplicateFilter = DuplicateFilter()
    /// The replicated state other than keys and values.
    public internal(set) var coordination: Coordination
    /// In the store of a group, the shards that the group carries.
    package var shards: CarriedShards = CarriedShards()
    private let addressOnly = AddressOnlyMarker()

    /// Creates an empty store that follows the rules of `level`.
    ///
    /// Every log begins at ``FormatLevel/first`` and raises the level with an entry, so a store that replays
    /// a log from its first entry must start at that level.
    public init(limits: Limits = Limits(), level: FormatLevel = .newest) {
        self.init(limits: limits, level: level, leafCapacity: 64, innerCapacity: 64)
    }

    /// Creates an empty store with custom tree node sizes, for tests.
    init(limits: Limits, level: FormatLevel = .newest, leafCapacity: Int, innerCapacity: Int) {
        self.limits = limits
        historyBounds = HistoryBounds(limits)
        current = SortedMap(leafCapacity: leafCapacity, innerCapacity: innerCapacity)
        deleted = SortedMap(leafCapacity: leafCapacity, innerCapacity: innerCapacity)
        coordination = Coordination(leafCapacity: leafCapacity, innerCapacity: innerCapacity)
        _ = agree(on: level)
    }

    /// Removes and returns the pending coordination notifications.
    public mutating func takeNotifications() -> [Coordination.Notification] {
        coordination.notifications.isEmpty ? [] : coordination.takeNotifications()
    }

    /// The number of keys.
    public var count: Int { current.count }

    /// Skips a log entry without a command, such as a new leader's no-op or a configuration change.
    ///
    /// Like `apply`, it stops the process unless `index` directly follows ``appliedIndex``, because a missed
    /// or repeated entry would make this replica diverge permanently.
    public mutating func skip(index: LogIndex, term: Term) { advance(to: index, term, command: nil) }

    mutating func advance(to index: LogIndex, _ term: Term, command: [UInt8]?) {
        precondition(
            index.rawValue == appliedIndex.rawValue + 1,
            """
            cannot apply log entry \(index): it does not directly follow the last applied index \
            \(appliedIndex)
            """
        )
        precondition(
            term >= appliedTerm,
            "the log entry's term \(term) is lower than the last applied term \(appliedTerm)")
        appliedIndex = index
        appliedTerm = term
        if term != chainedTerm { extendLogChain(command: command) }
    }
}
