public import Primitives

/// The decision on how to deliver a message.
public enum FaultVerdict: Sendable, Equatable {
    /// The message is delivered normally.
    case pass
    /// The message is dropped, either at random or because the link is blocked.
    case drop(isBlocked: Bool)
    /// The message is delivered after a delay, in the given number of copies.
    case deliver(after: Instant.TimeAmount, copies: Int)
}

/// The reason why a fault was rejected.
public enum FaultError: Error, Sendable, Equatable {
    /// The table already holds ``FaultTable/maxFaults`` faults.
    case tooMany
    /// The fault's expiry time or effect is invalid.
    case unsound
}

/// The active faults and their effect on each message.
///
/// A node's table applies to the messages that the node sends, and the transport consults it once per
/// message. The table reads no clock, and all randomness comes from the faults' seeds, so a given seed always
/// treats the n-th message on a link the same way.
public struct FaultTable: Sendable {
    /// The maximum number of active faults.
    public static let maxFaults = 256
    /// The maximum lifetime of a fault.
    public static let maxDuration = Instant.TimeAmount.seconds(600)
    /// The maximum duration of a pause.
    public static let maxPause = Instant.TimeAmount.seconds(60)

    fileprivate struct Entry {
        var fault: Fault
        let blocked: Set<DirectedLink>
        var hits = FaultHits()
        var linkStates: [DirectedLink: LinkRandomState] = [:]
    }

    private var entries: [Entry] = []
    /// The totals for all faults, including expired and healed ones.
    public private(set) var total = FaultHits()
    /// When the next fault expires.
    public private(set) var deadline = Instant.never

    /// Creates an empty table.
    public init() {}

    /// Whether no fault is active.
    public var isEmpty: Bool { entries.isEmpty }
    /// The number of active faults.
    public var count: Int { entries.count }
    /// The faults in insertion order, with their counters.
    public var faults: [(fault: Fault, hits: FaultHits)] { entries.map { ($0.fault, $0.hits) } }

    /// Returns the link fault that was set with exactly these endpoints.
    public func fault(from: NodeID?, to: NodeID?) -> Fault? {
        entries.lazy.map(\.fault).first {
            if case .link(from, to, _) = $0.kind { true } else { false }
        }
    }

    /// Adds a fault. If one with the same ID exists, replaces and returns it.
    @discardableResult
    public mutating func set(_ fault: Fault, at now: Instant) throws(FaultError) -> Fault? {
        guard now < fault.expires, fault.expires <= now + Self.maxDuration else { throw .unsound }
        var blocked: Set<DirectedLink> = []
        switch fault.kind {
        case .link(_, _, let effect): guard effect.isValid, effect.hasEffect else { throw .unsound }
        case .partition(let partition):
            guard partition.isValid else { throw .unsound }
            blocked = partition.blocked
        case .pause: guard fault.expires <= now + Self.maxPause else { throw .unsound }
        case .slowDisk(_, let delay): guard delay > .zero, delay <= FaultDelay.limit else { throw .unsound }
        }
        let entry = Entry(fault: fault, blocked: blocked)
        defer { refreshDeadline() }
        if let index = entries.firstIndex(where: { $0.fault.id == fault.id }) {
            defer { entries[index] = entry }
            return entries[index].fault
        }
        guard entries.count < Self.maxFaults else { throw .tooMany }
        entries.append(entry)
        return nil
    }

    /// Removes the fault with this ID, or all faults if it is nil, and returns the removed faults.
    public mutating func heal(_ id: String?) -> [Fault] { remove { id == nil || $0.id == id } }

    /// Removes and returns the expired faults.
    public mutating func expire(at now: Instant) -> [Fault] {
        guard deadline <= now else { return [] }
        return remove { $0.expires <= now }
    }

    private mutating func remove(_ shouldRemove: (Fault) -> Bool) -> [Fault] {
        let removed = entries.filter { shouldRemove($0.fault) }.map(\.fault)
        entries.removeAll { shouldRemove($0.fault) }
        refreshDeadline()
        return removed
    }

    private mutating func refreshDeadline() {
        deadline = entries.reduce(.never) { min($0, $1.fault.expires) }
    }

    /// Returns the extra latency of a node's disk writes, which is the largest delay among its active faults.
    public func diskDelay(of node: NodeID, at now: Instant) -> Instant.TimeAmount {
        entries.reduce(.zero) { maxDuration, entry in
            guard case .slowDisk(node, let delay) = entry.fault.kind, entry.fault.expires > now else {
                return maxDuration
            }
            return max(maxDuration, delay)
        }
    }

    /// Returns whether all messages in this direction are blocked.
    public func isBlocked(_ from: NodeID, _ to: NodeID, at now: Instant) -> Bool {
        entries.contains { $0.fault.expires > now && $0.blocks(from, to) }
    }

    /// Counts an incoming message that this node dropped because the link is blocked. Such a message arrives
    /// when its sender does not know of the fault.
    public mutating func recordBlocked(_ from: NodeID, _ to: NodeID, at now: Instant) {
        guard
            let index = entries.firstIndex(where: { $0.fault.expires > now && $0.blocks(from, to) })
        else { return }
        entries[index].hits.seen += 1
        entries[index].hits.blocked += 1
        total.seen += 1
        total.blocked += 1
    }

    /// Counts a delayed message that was dropped because the delay queue was full.
    public mutating func recordOverflow() { total.overflowed += 1 }

    /// Decides how to deliver an outgoing message. Delays preserve the order on a link, except that messages
    /// chosen for reordering are held longer and do not hold up others.
    public mutating func decide(from: NodeID, to: NodeID, bytes: Int, at now: Instant) -> FaultVerdict {
        guard !entries.isEmpty else { return .pass }
        var isLost = false
        var isBlocked = false
        var due = now
        var copies = 1
        var isAffected = false
        for index in entries.indices where entries[index].fault.expires > now {
            if entries[index].blocks(from, to) {
                entries[index].hits.seen += 1
                entries[index].hits.blocked += 1
                isBlocked = true
                isAffected = true
            } else if let effect = entries[index].effect(from, to) {
                let outcome = entries[index].apply(effect, DirectedLink(from, to), from: due)
                isLost = isLost || outcome.isLost
                due = outcome.due
                copies += outcome.isDouble ? 1 : 0
                isAffected = true
                if outcome.isReordered { total.reordered += 1 }
            }
        }
        guard isAffected else { return .pass }
        total.seen += 1
        if isBlocked { total.blocked += 1 } else if isLost { total.dropped += 1 }
        if isBlocked || isLost { return .drop(isBlocked: isBlocked) }
        if copies > 1 { total.duplicated += 1 }
        if due > now { total.delayed += 1 }
        return due > now || copies > 1 ? .deliver(after: due - now, copies: copies) : .pass
    }
}

/// The random state of one fault on one link.
fileprivate struct LinkRandomState {
    var drop, duplicate, reorder, delay: SeededRandom
    /// The delivery time of the last message that was not reordered.
    var last = Instant.zero

    init(_ seed: UInt64, _ link: DirectedLink) {
        var random = SeededRandom(seed: seed)
        // Mix the endpoints into the seed, so that each link gets its own sequence.
        random = SeededRandom(
            seed: random.next() ^ (link.from.rawValue &* 0x1_0000_0001) ^ link.to.rawValue << 20)
        drop = random.split()
        duplicate = random.split()
        reorder = random.split()
        delay = random.split()
    }
}

extension FaultTable.Entry {
    /// The range of the extra delay for a reordered message.
    private static var reorderDelay: Range<Instant.TimeAmount> { .milliseconds(5)..<(.milliseconds(50)) }

    func blocks(_ from: NodeID, _ to: NodeID) -> Bool {
        switch fault.kind {
        case .link(let source, let target, let effect):
            effect.blocks && source ?? from == from && target ?? to == to
        case .partition: blocked.contains(DirectedLink(from, to))
        case .pause, .slowDisk: false
        }
    }

    func effect(_ from: NodeID, _ to: NodeID) -> LinkEffect? {
        guard case .link(let source, let target, let effect) = fault.kind, source ?? from == from,
            target ?? to == to
        else { return nil }
        return effect
    }

    /// Applies this one fault, ignoring all others, to a message that would otherwise arrive at `start`.
    mutating func apply(
        _ effect: LinkEffect, _ link: DirectedLink, from start: Instant
    ) -> (isLost: Bool, isDouble: Bool, isReordered: Bool, due: Instant) {
        var state = linkStates[link] ?? LinkRandomState(effect.seed, link)
        defer { linkStates[link] = state }
        // Draw every random value for every message, even if it goes unused. That way, dropping one message
        // does not change the random decisions for later messages.
        let isLost = state.drop.nextBool(effect.drop)
        let isDouble = state.duplicate.nextBool(effect.duplicate)
        let isReordered = state.reorder.nextBool(effect.reorder)
        let extra = state.reorder.next(in: Self.reorderDelay)
        let delay = effect.delay?.sample(&state.delay) ?? .zero
        hits.seen += 1
        guard !isLost else {
            hits.dropped += 1
            return (true, false, false, start)
        }
        var due = start + delay
        if isReordered {
            due = due + extra
        } else if state.last >= due, state.last > start {
            due = state.last + Instant.TimeAmount(nanoseconds: 1)
        }
        if !isReordered { state.last = due }
        if isReordered { hits.reordered += 1 }
        if isDouble { hits.duplicated += 1 }
        if due > start { hits.delayed += 1 }
        return (false, isDouble, isReordered, due)
    }
}
