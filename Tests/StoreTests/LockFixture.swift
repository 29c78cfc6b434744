import Primitives

@testable import Store

/// A store for lock tests that summarises outcomes and notifications as short strings.
struct LockFixture {
    var keyspace: Keyspace
    private(set) var requests: [RequestID: String] = [:]
    /// The notifications to waiters since they were last read.
    private var notifications: [String] = []

    init(level: FormatLevel = .newest) {
        keyspace = Keyspace(limits: Limits(), level: level, leafCapacity: 4, innerCapacity: 4)
    }

    @discardableResult mutating func apply(_ operation: Operation, by owner: String = "") -> Outcome {
        requests[RequestID(high: 1, low: keyspace.appliedIndex.rawValue)] = owner
        let outcome = keyspace.apply(operation)
        for case .settled(let request, .lock(let outcome)) in keyspace.takeNotifications() {
            notifications.append("\(requests[request] ?? "?") \(Self.text(.coordinated(.lock(outcome))))")
        }
        return outcome
    }

    @discardableResult mutating func lock(_ command: any LockAction, by owner: String = "") -> String {
        Self.text(apply(.act(command), by: owner))
    }

    mutating func lock(
        _ owner: String, _ mode: LockMode = .write, lease: String? = nil, wait: Int64 = 0,
        _ name: String = "x"
    ) -> String {
        lock(
            AcquireLock(
                LockRequest(LockID(.lock, name), owner: owner, mode: mode, lease: lease, wait: wait)),
            by: owner)
    }

    mutating func take(_ owner: String, _ permits: UInt64 = 1, wait: Int64 = 0) -> String {
        lock(
            AcquireLock(LockRequest(LockID(.semaphore, "s"), owner: owner, permits: permits, wait: wait)),
            by: owner)
    }

    mutating func campaign(_ owner: String, priority: UInt64 = 0, wait: Int64 = 60_000) -> String {
        lock(
            AcquireLock(
                LockRequest(
                    LockID(.election, "e"), owner: owner, priority: priority, value: "at \(owner)",
                    wait: wait)),
            by: owner)
    }

    /// Returns the fencing token of a lock's holder.
    func token(_ lock: LockID = LockID(.lock, "x"), of owner: String? = nil) -> UInt64 {
        keyspace.holders(of: lock, limit: 100).first { owner == nil || $0.owner == owner }?.token ?? 0
    }

    mutating func release(_ owner: String, _ lock: LockID = LockID(.lock, "x")) -> String {
        self.lock(ReleaseLock(lock, token: token(lock, of: owner)))
    }

    mutating func grantLease(_ id: String, delay: Int64 = 0) {
        apply(.act(GrantLease(LeaseSettings(id: id, timeToLive: 5000, lockDelay: delay))))
    }

    /// Fires all timers whose target matches the predicate, in one command.
    mutating func fire(_ matches: (TimerTarget) -> Bool) {
        var numbers: [UInt64] = []
        keyspace.coordination.forEach(RowKey(.timer)) { key, value in
            let timer: TimerRow = Coordination.decode(value)
            if matches(timer.target) { numbers.append(key.lastNumber) }
            return true
        }
        apply(.coordinate(.timers(.fire(term: Term(1), numbers))))
    }

    mutating func expire(_ leases: String...) { fire { target in leases.contains { target == .lease($0) } } }

    /// Returns and clears the notifications to waiters.
    mutating func takeNotifications() -> String {
        defer { notifications = [] }
        return notifications.joined(separator: "; ")
    }

    /// Formats the holders and the queue, such as `a b | c`.
    func text(_ lock: LockID = LockID(.lock, "x")) -> String {
        let holders = keyspace.holders(of: lock, limit: 100).map(\.owner)
        let queue = keyspace.queue(of: lock, limit: 100).map(\.owner)
        return holders.joined(separator: " ") + " | " + queue.joined(separator: " ")
    }

    static func text(_ outcome: Outcome) -> String {
        switch outcome {
        case .coordinated(.lock(let outcome)):
            switch outcome {
            case .granted(let grant): "has it" + (grant.permits > 1 ? " \(grant.permits) times" : "")
            case .waiting(let position): "waits at \(position)"
            case .waitFailed(let rejection): "gave up: \(text(rejection))"
            case .released(let wasHeld): wasHeld ? "released" : "was released before"
            case .renewed(let grant): "renewed by \(grant.owner)"
            case .proclaimed(let grant): "tells \(grant.value)"
            case .configured(let permits, let held, let isNew):
                "\(isNew ? "new" : "changed"): \(held) of \(permits)"
            case .cleared(let holders, let waiters): "taken from \(holders), \(waiters) sent away"
            }
        case .rejected(.coordination(.lock(let rejection))): text(rejection)
        case .rejected(.coordination(let rejection)): "\(rejection)"
        default: "\(outcome)"
        }
    }

    private static func text(_ rejection: LockRejection) -> String {
        switch rejection {
        case .held(let block): "held by \(block.holder?.owner ?? "nobody"), place \(block.position)"
        case .notHolder: "not the holder"
        case .notFound: "no such thing"
        case .tooManyWaiters: "too many wait"
        case .tooManyPermits(_, let wanted, let permits): "\(wanted) of \(permits) permits"
        case .leaseEnded(_, let lease): "lease \(lease) has ended"
        case .waiterExpired: "expired"
        case .delayedKey: "delayed"
        }
    }
}
