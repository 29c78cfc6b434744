// The state transitions of this node's algorithms.
package import API
import Clocks
import Platform
package import Primitives
import Store

/// The most recent transitions of each algorithm.
///
/// Only the node loop uses it. Each algorithm has its own buffer, so that many lock transitions cannot
/// displace the last leader election.
package final class TransitionLog {
    /// The maximum number of records per algorithm.
    package static let capacity = 1_000

    /// A transition, before the log adds its ID and timestamps.
    package struct Step {
        var algorithm: String
        var subject: String
        var from, to, cause, reason: String
        var details: [(name: String, value: TransitionRecord.Detail)] = []

        /// Creates a transition from the typed states and cause in the algorithm's specification.
        package init<Cause: SpecifiedCause>(
            _ algorithm: AlgorithmSpecification, of subject: String, from: Cause.State, to: Cause.State,
            _ cause: Cause, reason: String? = nil
        ) {
            (self.algorithm, self.subject) = (algorithm.name, subject)
            (self.from, self.to, self.cause) = (from.name, to.name, cause.name)
            self.reason = reason ?? cause.condition
        }

        /// Returns the transition with an algorithm-specific detail added.
        package consuming func with(_ name: String, _ value: TransitionRecord.Detail) -> Step {
            details.append((name, value))
            return self
        }
    }

    /// A stored transition. Few are ever read, so those of the replicated state are formatted on demand.
    private struct Entry {
        enum Content {
            indirect case formatted(Step)
            case coordination(CoordinationTransition, taskKind: String?)
        }

        let id: TransitionID
        let time: WallTime
        let hybrid: HybridTime
        let content: Content

        var subject: String {
            switch content {
            case .formatted(let step): step.subject
            case .coordination(let transition, _): transition.subject
            }
        }

        var requiredPermission: RequiredPermission {
            switch content {
            case .formatted: RequiredPermission(.read, .cluster)
            case .coordination(let transition, let taskKind): transition.permissionToRead(taskKind: taskKind)
            }
        }

        var record: TransitionRecord {
            let step: Step =
                switch content {
                case .formatted(let step): step
                case .coordination(let transition, _): Step(transition)
                }
            return TransitionRecord(
                id: id, algorithm: step.algorithm, subject: step.subject, from: step.from, to: step.to,
                cause: step.cause, reason: step.reason, details: step.details, time: time, hybrid: hybrid)
        }
    }

    /// The records of one algorithm, the oldest at `head` when the ring is full.
    private struct Ring {
        var records: [Entry] = []
        var head = 0
        var dropped: UInt64 = 0

        subscript(position: Int) -> Entry { records[(head + position) % records.count] }

        mutating func append(_ record: Entry) {
            guard records.count == TransitionLog.capacity else { return records.append(record) }
            dropped = records[head].id.number
            records[head] = record
            head = (head + 1) % records.count
        }

        /// Returns the number of records whose sequence number is at most `number`.
        func count(upTo number: UInt64) -> Int {
            var (low, high) = (0, records.count)
            while low < high {
                let middle = (low + high) / 2
                if self[middle].id.number <= number { low = middle + 1 } else { high = middle }
            }
            return low
        }
    }

    /// Identifies this run of the replica; it changes with each restart.
    let process: UInt64
    let history: UInt32 = UInt32(truncatingIfNeeded: Entropy.seed())
    /// The total number of records ever appended.
    private(set) var placed: UInt64 = 0
    private var rings: [String: Ring] = [:]

    init(process: UInt64) { self.process = process }

    /// Records a transition.
    func add(_ step: Step, time: WallTime, hybrid: HybridTime) {
        add(.formatted(step), to: step.algorithm, time, hybrid)
    }

    /// Records a transition of the replicated state. A task's kind decides who may read it.
    func add(_ transition: CoordinationTransition, taskKind: String?, time: WallTime, hybrid: HybridTime) {
        add(.coordination(transition, taskKind: taskKind), to: transition.algorithmName, time, hybrid)
    }

    private func add(_ content: Entry.Content, to algorithm: String, _ time: WallTime, _ hybrid: HybridTime) {
        placed += 1
        let id = TransitionID(process: process, number: placed)
        rings[algorithm, default: Ring()].append(Entry(id: id, time: time, hybrid: hybrid, content: content))
    }

    /// Returns the position at which a stream resumes after `id`, and whether this process knows `id`.
    func position(after id: TransitionID?) -> (place: UInt64, isKnown: Bool) {
        guard let id else { return (0, true) }
        return id.process == process && id.number <= placed ? (id.number, true) : (0, false)
    }

    /// Returns the sequence number of an algorithm's last transition; 0 if it has none.
    func last(of algorithm: AlgorithmSpecification) -> UInt64 {
        newest(1, of: algorithm).last?.id.number ?? 0
    }

    /// Returns an algorithm's newest records, oldest first.
    package func newest(_ count: Int, of algorithm: AlgorithmSpecification) -> [TransitionRecord] {
        guard let ring = rings[algorithm.name] else { return [] }
        return (max(0, ring.records.count - count)..<ring.records.count).map { ring[$0].record }
    }

    func dropped(_ query: TransitionQuery) -> UInt64 {
        rings.reduce(0) { query.includes($1.key) ? max($0, $1.value.dropped) : $0 }
    }

    /// Returns the first `limit` matching records after a position that the reader may see, in order.
    func records(
        _ query: TransitionQuery, after position: UInt64, limit: Int, readBy reader: Authorizer? = nil
    ) -> (records: [TransitionRecord], isCut: Bool) {
        var found: [Entry] = []
        for (algorithm, ring) in rings where query.includes(algorithm) {
            var matched = 0
            // Collect one extra record to detect whether there are more.
            for index in ring.count(upTo: position)..<ring.records.count where matched <= limit {
                let record = ring[index]
                // Names are bytes, whereas `==` would equate Unicode normalization forms.
                guard query.subject?.utf8.elementsEqual(record.subject.utf8) ?? true else { continue }
                guard reader?.allowsHistory(record.requiredPermission) ?? true else { continue }
                found.append(record)
                matched += 1
            }
        }
        found.sort { $0.id.number < $1.id.number }
        let isCut = found.count > limit
        return (found.prefix(limit).map(\.record), isCut)
    }
}
