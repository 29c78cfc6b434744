import Primitives
import Testing

@testable import Store

/// A store with a simulated clock. It fires expired timers and records the notifications.
struct TimedStore {
    var keyspace: Keyspace
    /// The monotonic time in milliseconds.
    private(set) var now: Int64 = 1_000_000
    /// The adjustable offset of the wall clock from `now`, in milliseconds.
    var clockOffset: Int64 = 0
    /// The deadline of each running timer.
    private(set) var deadlines: [UInt64: Int64] = [:]
    /// The final outcomes of waiting requests.
    var settled: [RequestID: CoordinationOutcome] = [:]
    /// The rows that were reported as changed.
    var changed: [RowKey] = []
    /// The broadcast announcements.
    var announced: [(request: RequestID, said: Announcement)] = []
    /// The logged messages that were consumed or expired.
    var ended: [(number: UInt64, wasTaken: Bool)] = []
    /// The recorded state transitions.
    var steps: [CoordinationTransition] = []
    private var lastRequest: UInt64 = 0

    init(level: FormatLevel = .newest) {
        keyspace = Keyspace(limits: Limits(), level: level, leafCapacity: 4, innerCapacity: 4)
    }

    mutating func nextRequest() -> RequestID {
        lastRequest += 1
        return RequestID(high: 7, low: lastRequest)
    }

    @discardableResult mutating func apply(_ command: CoordinationCommand, id: RequestID? = nil) -> Outcome {
        apply(.coordinate(command), id: id)
    }

    @discardableResult mutating func apply(_ operation: Operation, id: RequestID? = nil) -> Outcome {
        let command = Command(
            requestID: id ?? nextRequest(), time: WallTime(milliseconds: now + clockOffset),
            operation: operation)
        let outcome = keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
        #expect(Self.survivesEncoding(outcome), "the binary form of \(outcome) says something else")
        for event in keyspace.takeNotifications() {
            switch event {
            case .armed(let number, let milliseconds): deadlines[number] = now + milliseconds
            case .deadline: break
            case .disarmed(let number): deadlines[number] = nil
            case .settled(let request, let outcome):
                #expect(Self.survivesEncoding(.coordinated(outcome)))
                settled[request] = outcome
            case .changed(let row): changed.append(row)
            case .transitioned(let step): steps.append(step)
            case .announced(let request, let said): announced.append((request, said))
            case .messageEnded(let number, let wasTaken): ended.append((number, wasTaken))
            }
        }
        return outcome
    }

    /// Returns whether an outcome survives an encoding round trip.
    private static func survivesEncoding(_ outcome: Outcome) -> Bool {
        var writer = ByteWriter()
        outcome.encode(into: &writer)
        var reader = ByteReader(writer.take())
        return (try? Outcome(reading: &reader)) == outcome && reader.isAtEnd
    }

    @discardableResult mutating func queue(_ command: AnyAction, id: RequestID? = nil) -> Outcome {
        apply(.queue(command), id: id)
    }

    @discardableResult mutating func barrier(_ command: BarrierCommand, id: RequestID? = nil) -> Outcome {
        apply(.barrier(command), id: id)
    }

    /// The earliest timer deadline.
    var nextDeadline: Int64? { deadlines.values.min() }

    /// Advances the clock and fires the expired timers in order, one per command.
    mutating func advance(_ milliseconds: Int64) {
        let end = now + milliseconds
        while let next = nextDeadline, next <= end {
            now = max(now, next)
            let due = deadlines.filter { $0.value <= now }.sorted { ($0.value, $0.key) < ($1.value, $1.key) }
            apply(.timers(.fire(term: Term(1), [due[0].key])))
        }
        now = end
    }

    /// Replaces the state with one restored from a checkpoint. Returns false if they differ.
    mutating func restore() throws -> Bool {
        let restored = try keyspace.restored(inChunksOf: 700)
        var running: Set<UInt64> = []
        restored.coordination.forEachTimer { number, _, _ in running.insert(number) }
        let isSame = restored.digest == keyspace.digest && running == Set(deadlines.keys)
        keyspace = restored
        return isSame
    }

    mutating func enqueue(_ queue: String, _ message: NewMessage) -> MessageID? {
        self.queue(.enqueue(queue, message)).output(EnqueuedMessage.self)?.id
    }

    mutating func enqueue(_ queue: String, _ text: String, priority: UInt8 = 0) {
        _ = enqueue(queue, NewMessage(body: Array(text.utf8), priority: priority))
    }

    mutating func receive(
        _ queue: String, _ maximum: Int = 1, visibility: Int64? = nil, id: RequestID? = nil
    ) -> [ReceivedMessage] {
        let action = AnyAction.receive(queue, maximum: maximum, visibility: visibility, consumer: "test")
        return self.queue(action, id: id).output(ReceivedMessages.self)?.items ?? []
    }

    /// Formats a queue's counts as `ready/in flight/delayed`.
    func counts(_ name: String) -> String {
        guard let queue = keyspace.queue(name) else { return "none" }
        return "\(queue.ready)/\(queue.inFlight)/\(queue.delayed)"
    }
}

extension ReceivedMessage {
    var text: String { string(body) }
}
