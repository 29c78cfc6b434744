import Primitives

/// The number of tasks of one kind in each state.
package struct TaskKindCounts: Sendable, Equatable {
    package let kind: String
    fileprivate let counts: TaskCounts

    package subscript(state: TaskState) -> Int { counts[state] }
}

/// Counts the tasks by kind and state. It is derived from the task rows, so it is in no checkpoint or digest.
/// A sorted map keeps copies of the state cheap even if each task has its own kind.
struct TaskKindIndex: Sendable {
    private var kinds = SortedMap<ByKey>(leafCapacity: 64, innerCapacity: 64)

    /// Records that `number` tasks have changed their state. A kind without tasks is removed.
    mutating func move(_ number: Int = 1, of kind: String, from: TaskState, to: TaskState) {
        var kind: String = kind
        kind.withUTF8 { utf8 in
            let key = UnsafeRawBufferPointer(utf8)
            let slot = unsafe kinds.position(at: SearchKey(key))
            let old: Unmanaged<Record>? = unsafe kinds.element(at: slot)
            var counts: TaskCounts = unsafe old?._withUnsafeGuaranteedRef(Self.counts(in:)) ?? TaskCounts()
            if from != .absent { counts[from] -= number }
            if to != .absent { counts[to] += number }
            guard counts.unfinished + counts.finished > 0 else {
                _ = unsafe kinds.remove(at: SearchKey(key))
                return
            }
            unsafe withUnsafeBytes(of: counts.counts) { value in
                let record = unsafe Record.make(
                    key: key, value: value, createRevision: .zero, modRevision: .zero, version: 1)
                unsafe kinds.put(record, at: slot)
            }
        }
    }

    /// Safe: `move` stores the bytes of this type in every record.
    private static func counts(in record: Record) -> TaskCounts {
        var counts = TaskCounts()
        counts.counts = unsafe record.value.loadUnaligned(as: SIMD8<UInt64>.self)
        return counts
    }

    fileprivate func page(after cursor: String?, limit: Int, where isIncluded: (String) -> Bool)
        -> [TaskKindCounts]
    {
        var page: [TaskKindCounts] = []
        let start = Array((cursor ?? "").utf8) + [0]
        unsafe start.withUnsafeBytes { start in
            unsafe kinds.scan(from: SearchKey(start), to: nil) { record in
                let row = Row(record)
                let kind = String(decoding: row.key, as: UTF8.self)
                if isIncluded(kind) {
                    page.append(TaskKindCounts(kind: kind, counts: Self.counts(in: record)))
                }
                return page.count < limit
            }
        }
        return page
    }
}

extension TaskKindIndex {
    /// Rebuilds the index from the task rows.
    init(of coordination: Coordination) {
        var found: [[UInt8]: TaskCounts] = [:]
        coordination.forEachRecord(RowKey(.task)) { record in
            var reader = ByteReader(Row(record).value)
            if let task = try? TaskRecord(reading: &reader) {
                found[Array(task.kind.utf8), default: TaskCounts()][task.state] += 1
            }
            return true
        }
        for (kind, counts) in found {
            for state in TaskState.stored where counts[state] > 0 {
                move(counts[state], of: String(decoding: kind, as: UTF8.self), from: .absent, to: state)
            }
        }
    }
}

extension Keyspace {
    /// Returns the counts of the kinds that the calling user may read, in name order, after `cursor`.
    package func taskKinds(after cursor: String? = nil, limit: Int) -> [TaskKindCounts] {
        coordination.taskKinds.page(after: cursor, limit: limit) {
            allowsReader(RequiredPermission(.read, .tasks, $0))
        }
    }
}
