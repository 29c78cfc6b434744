import Primitives
import Store
import Watches

/// Finds the blocked queries whose topics have changed, or whose time is up.
final class BlockingQueries {
    static let maxCount = 20_000
    private static let wakesPerTurn = 256
    /// Evaluating all queries on keys is cheaper than examining more changes than this.
    private static let maxExaminedChanges = 32_768

    /// The queries of one topic.
    private struct Group {
        let number: UInt32
        /// The last index of a topic other than keys.
        var index: UInt64
        var members: Set<UInt64> = []
    }

    private var queries: [UInt64: PendingQuery] = [:]
    private var groups: [Topic: Group] = [:]
    private var keyIndex = RangeIndex()
    private var keyTopics: [UInt32: Topic] = [:]
    private var deadlines = TimerHeap<UInt64>()
    private var woken = FIFO<UInt64>()
    var lastID: UInt64 = 0
    /// The changes of keys up to this revision have been examined.
    private var revision = Revision.zero
    /// The sum of the indexes that cover all other topics, when they were last examined.
    private var stateIndex: UInt64 = 0

    var count: Int { queries.count }
    var all: [PendingQuery] { Array(queries.values) }
    var deadline: Instant { queries.isEmpty ? .never : woken.isEmpty ? deadlines.first?.at ?? .never : .zero }

    func add(_ pending: PendingQuery, in state: Keyspace) {
        repeat { lastID += 1 } while keyTopics[UInt32(truncatingIfNeeded: lastID)] != nil
        let (id, topic) = (lastID, pending.query.topic)
        if groups[topic] == nil {
            let (number, range) = (UInt32(truncatingIfNeeded: id), topic.keyRange)
            groups[topic] = Group(number: number, index: range == nil ? topic.index(in: state) : 0)
            if let range {
                if keyTopics.isEmpty { revision = state.revision }
                keyTopics[number] = topic
                keyIndex.insert(range, .init(group: number))
            }
        }
        groups[topic]?.members.insert(id)
        queries[id] = pending
        deadlines.insert(id, at: pending.deadline)
        pending.call.cleanUp = { [weak self] in self?.remove(id, from: topic) }
    }

    private func remove(_ id: UInt64, from topic: Topic) {
        queries[id] = nil
        if deadlines.count > 2 * queries.count + 64 {
            deadlines = TimerHeap()
            for (id, pending) in queries { deadlines.insert(id, at: pending.deadline) }
        }
        groups[topic]?.members.remove(id)
        guard groups[topic]?.members.isEmpty == true, let group = groups.removeValue(forKey: topic),
            let range = topic.keyRange
        else { return }
        keyTopics[group.number] = nil
        keyIndex.remove(range, .init(group: group.number))
    }

    /// Returns a bounded number of queries to evaluate again. They stay registered until their calls end.
    func takeWoken(in state: Keyspace, at now: Instant) -> [PendingQuery] {
        for topic in changedKeyTopics(in: state) + changedStateTopics(in: state) {
            groups[topic]?.members.forEach(wake)
        }
        while let first = deadlines.first, first.at <= now {
            deadlines.removeFirst()
            wake(first.id)
        }
        var taken: [PendingQuery] = []
        while taken.count < Self.wakesPerTurn, let id = woken.next() {
            if let pending = queries[id] { taken.append(pending) }
        }
        return taken
    }

    private func wake(_ id: UInt64) {
        guard let pending = queries[id], !pending.isWoken else { return }
        pending.isWoken = true
        woken.append(id)
    }

    private func changedKeyTopics(in state: Keyspace) -> [Topic] {
        guard !keyTopics.isEmpty, revision < state.revision, state.isHistoryComplete else { return [] }
        defer { revision = state.revision }
        guard case .success(let changes) = state.changeIndices(from: revision.next),
            changes.count <= Self.maxExaminedChanges
        else { return Array(keyTopics.values) }
        var numbers: Set<UInt32> = []
        for position in changes {
            keyIndex.forEach(state.change(at: position).key) { numbers.insert($0.group) }
        }
        return numbers.compactMap { keyTopics[$0] }
    }

    private func changedStateTopics(in state: Keyspace) -> [Topic] {
        guard groups.count > keyTopics.count else { return [] }
        let current = Topic.sessions.index(in: state) + Topic.registry.index(in: state)
        guard current != stateIndex else { return [] }
        stateIndex = current
        let changed = groups.compactMap { topic, group in
            keyTopics[group.number] != topic && topic.index(in: state) != group.index ? topic : nil
        }
        for topic in changed { groups[topic]?.index = topic.index(in: state) }
        return changed
    }
}
