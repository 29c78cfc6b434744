import Consensus
import Primitives
import Store

/// The reference store, which applies the committed entries independently of all nodes.
struct StoreGhost {
    /// The result of applying an entry.
    struct Applied: Sendable {
        /// The state after the entry.
        var state: Fingerprint
        /// The client's request id, or `none` if there was no client.
        var request = RequestID.none
        /// The outcome for the client, or nil if the entry is not a command.
        var outcome: Outcome?
        var kind = Entry.Kind.noop
        /// The entry's effect on coordination state, or nil if it is unrelated.
        var coordination: CoordinationGhost?
    }

    /// The state after the last committed entry.
    private(set) var keyspace: Keyspace
    /// The result of each entry, starting at index 1.
    private(set) var applied: [Applied] = []
    /// Periodic copies of the keyspace to replay from, oldest first.
    private var savedStates: [Keyspace] = []
    private var digests: [LogIndex: UInt64] = [:]
    /// The final index and outcome of each request that had to wait.
    private(set) var settled: [RequestID: (index: LogIndex, outcome: CoordinationOutcome)] = [:]
    private let interval: UInt64

    /// The maximum number of keyspace copies.
    static let maxSavedStates = 512

    init(limits: Store.Limits, interval: UInt64 = 32) {
        keyspace = Keyspace(limits: limits, level: .first)
        self.interval = interval
        savedStates = [keyspace]
    }

    /// The number of applied entries.
    var count: Int { applied.count }

    func applied(at index: LogIndex) -> Applied? {
        let position = Int(index.rawValue) - 1
        return position >= 0 && position < applied.count ? applied[position] : nil
    }

    /// The state after the entry at an index.
    func state(at index: LogIndex) -> Fingerprint? {
        index == .zero ? Fingerprint() : applied(at: index)?.state
    }

    /// Applies the next entry.
    mutating func apply(_ entry: EntryRegistry.RecordedEntry, at index: LogIndex) {
        let outcome = Self.apply(entry, at: index, to: &keyspace)
        let notifications = keyspace.takeNotifications()
        var request = RequestID.none
        if entry.kind == .command { request = Command.requestID(of: entry.payload) ?? .none }
        for case .settled(let request, let outcome) in notifications { settled[request] = (index, outcome) }
        applied.append(
            Applied(
                state: Fingerprint(keyspace), request: request, outcome: outcome, kind: entry.kind,
                coordination: CoordinationGhost(of: entry, notifications, keyspace)))
        guard index.rawValue % interval == 0 else { return }
        savedStates.append(keyspace)
        if savedStates.count > Self.maxSavedStates { savedStates.removeFirst(Self.maxSavedStates / 2) }
    }

    @discardableResult
    static func apply(_ entry: EntryRegistry.RecordedEntry, at index: LogIndex, to keyspace: inout Keyspace)
        -> Outcome?
    {
        guard entry.kind == .command else {
            keyspace.skip(index: index, term: entry.term)
            return nil
        }
        return keyspace.apply(encoded: entry.payload, index: index, term: entry.term)
    }

    /// The highest index whose payload is no longer needed for replays.
    var forgettable: LogIndex { savedStates[0].appliedIndex }

    /// Returns the keyspace at `index`, or nil if that index is too old. `entry` looks up committed entries.
    func keyspace(at index: LogIndex, entry: (LogIndex) -> EntryRegistry.RecordedEntry?) -> Keyspace? {
        if index == keyspace.appliedIndex { return keyspace }
        guard index < keyspace.appliedIndex else { return nil }
        guard var state = savedStates.last(where: { $0.appliedIndex <= index }) else { return nil }
        while state.appliedIndex < index {
            let next = state.appliedIndex.next
            guard let known = entry(next) else { return nil }
            Self.apply(known, at: next, to: &state)
        }
        return state
    }

    /// Returns the digest of the keyspace at `index`, or nil if that index is too old.
    mutating func digest(at index: LogIndex, entry: (LogIndex) -> EntryRegistry.RecordedEntry?) -> UInt64? {
        if let known = digests[index] { return known }
        guard let state = keyspace(at: index, entry: entry) else { return nil }
        let digest = state.digest
        digests[index] = digest
        return digest
    }

    /// Returns the index of the entry that created `revision`, if any.
    func index(of revision: Revision) -> LogIndex? {
        if revision == Revision(1) { return .zero }
        var (low, high) = (0, applied.count)
        while low < high {
            let middle = (low + high) / 2
            if applied[middle].state.revision < revision { low = middle + 1 } else { high = middle }
        }
        guard low < applied.count, applied[low].state.revision == revision else { return nil }
        return LogIndex(UInt64(low) + 1)
    }
}
