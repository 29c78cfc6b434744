import Primitives
import Store

// An independent implementation of barriers, written from the specification. It keeps its state in plain
// lists rather than in store records.

/// The reference model of barriers.
struct BarrierModel {
    /// The result of a barrier operation or of a party's wait.
    enum ExpectedResult: Equatable {
        case released(UInt64, index: Int?, parties: Int)
        case waiting(UInt64, arrived: Int, parties: Int)
        case arrived(UInt64, arrived: Int, parties: Int)
        case leaving(UInt64, left: Int, parties: Int)
        case left(UInt64, left: Int, parties: Int)
        case withdrawn(UInt64, arrived: Int, parties: Int)
        case broken(UInt64, BarrierBreak.Cause)
        case configured(isNew: Bool)
        case reset(UInt64)
        case deleted
        case noLease
        case refusedBroken(UInt64, BarrierBreak.Cause)
        case refused(BarrierRejection)

        init(_ outcome: BarrierOutcome) {
            self =
                switch outcome {
                case .configured(_, let isNew): .configured(isNew: isNew)
                case .released(let number, let index, let parties):
                    .released(number, index: index, parties: parties)
                case .waiting(let number, let arrived, let parties):
                    .waiting(number, arrived: arrived, parties: parties)
                case .arrived(let number, let arrived, let parties):
                    .arrived(number, arrived: arrived, parties: parties)
                case .leaving(let number, let left, let parties):
                    .leaving(number, left: left, parties: parties)
                case .left(let number, let left, let parties): .left(number, left: left, parties: parties)
                case .withdrawn(let number, let arrived, let parties):
                    .withdrawn(number, arrived: arrived, parties: parties)
                case .broken(let how): .broken(how.generation, how.cause)
                case .reset(let barrier): .reset(barrier.generation)
                case .deleted: .deleted
                }
        }

        /// Returns nil if the outcome is unrelated to barriers.
        init?(_ outcome: Outcome) {
            switch outcome {
            case .coordinated:
                guard let outcome = outcome.output(BarrierOutcome.self) else { return nil }
                self = ExpectedResult(outcome)
            case .rejected(.coordination(.leaseNotFound)): self = .noLease
            case .rejected(.coordination(.barrier(.broken(let how)))):
                self = .refusedBroken(how.generation, how.cause)
            case .rejected(.coordination(.barrier(let rejection))): self = .refused(rejection)
            default: return nil
            }
        }

        var isRejection: Bool {
            switch self {
            case .noLease, .refusedBroken, .refused: true
            default: false
            }
        }
    }

    struct Member: Equatable {
        var name: String
        var lease: String?
        /// The request that is waiting for the other parties.
        var request: RequestID?
        /// The position in arrival order, or zero until all parties have arrived.
        var index = 0
        var hasLeft = false
        var isNotified = false
        /// When the arrival stops counting, as the store reports it.
        var expiresAt: WallTime?
    }

    struct Barrier: Equatable {
        var name: String
        var settings: BarrierSettings
        var generation: UInt64 = 1
        /// The members that have arrived, in order. Empty once a single-use barrier has been released and
        /// stays open.
        var arrivedMembers: [Member] = []
        /// The most recently released generation, its members, and how many of them have left.
        var released: UInt64 = 0
        var releasedMembers: [Member] = []
        var left = 0
        var broken: BarrierBreak.Cause?

        var isOpen: Bool { settings.isOnce && released == generation }
        /// The number of arrivals that the barrier reports.
        var count: Int { isOpen ? releasedMembers.count : arrivedMembers.count }
    }

    var barriers: [String: Barrier] = [:]
    /// The time of the current log entry.
    var time: WallTime = WallTime(milliseconds: 0)
    /// The results of the waiting requests that the current log entry completed.
    var ended: [RequestID: ExpectedResult] = [:]

    /// Applies an action, given the live `leases`. Returns nil if the action is unrelated to barriers.
    mutating func apply(_ action: any Action, _ request: RequestID, _ leases: Set<String>) -> ExpectedResult?
    {
        switch action {
        case let put as PutBarrier:
            guard barriers[put.barrier] == nil else {
                return change(put.barrier) { barrier, _ in barrier.configure(put.settings) }
            }
            barriers[put.barrier] = Barrier(name: put.barrier, settings: put.settings)
            return .configured(isNew: true)
        case let command as ArriveAtBarrier:
            if let lease = command.arrival.lease, !leases.contains(lease) { return .noLease }
            let isNew = barriers[command.barrier] == nil
            if isNew, command.arrival.parties > 0 {
                let settings = BarrierSettings { $0.parties = command.arrival.parties }
                barriers[command.barrier] = Barrier(name: command.barrier, settings: settings)
            }
            let result = change(command.barrier) { [time] in
                $0.arrive(command.arrival, request, at: time, &$1)
            }
            if isNew, result.isRejection { barriers[command.barrier] = nil }
            return result
        case let command as LeaveBarrier:
            return change(command.barrier) { $0.leave(command.member, command.wait, request, &$1) }
        case let command as ResetBarrier: return change(command.barrier) { $0.reset(&$1) }
        case let command as DeleteBarrier:
            guard barriers[command.barrier] != nil else { return .refused(.notFound(command.barrier)) }
            end(command.barrier)
            return .deleted
        default: return nil
        }
    }

    /// Applies `body` to a barrier, and discards the change if it is rejected.
    private mutating func change(
        _ name: String, _ body: (inout Barrier, inout [RequestID: ExpectedResult]) -> ExpectedResult
    ) -> ExpectedResult {
        guard var barrier = barriers[name] else { return .refused(.notFound(name)) }
        let result = body(&barrier, &ended)
        if !result.isRejection { barriers[name] = barrier }
        return result
    }

    /// Deletes a barrier.
    mutating func end(_ name: String) {
        barriers[name]?.end(.deleted, &ended)
        barriers[name] = nil
    }

    /// Withdraws a waiting request whose client has disconnected.
    mutating func abandon(_ request: RequestID) {
        for name in barriers.keys {
            barriers[name]?.arrivedMembers.removeAll { $0.request == request }
            if let index = barriers[name]?.releasedMembers.firstIndex(where: { $0.request == request }) {
                barriers[name]?.releasedMembers[index].request = nil
            }
        }
    }

    /// Handles leases that ended in the same log entry. A member whose lease ends breaks its barrier. If
    /// several members qualify, the model accepts whichever one the store reports.
    mutating func end(leases: Set<String>, reported: (String) -> BarrierBreak.Cause?) {
        for name in barriers.keys {
            guard var barrier = barriers[name] else { continue }
            let lost = barrier.arrivedMembers.filter { $0.lease.map(leases.contains) ?? false }.map(\.name)
            if let first = lost.first {
                let causes = lost.map { BarrierBreak.Cause.leaseEnded(member: $0) }
                let cause =
                    reported(name).flatMap { causes.contains($0) ? $0 : nil } ?? .leaseEnded(member: first)
                barrier.breakGeneration(cause, &ended)
                barrier.broken = cause
            }
            for index in barrier.releasedMembers.indices
            where barrier.releasedMembers[index].lease.map(leases.contains) ?? false {
                barrier.releasedMembers[index].lease = nil
                barrier.markLeft(index, &ended)
            }
            barriers[name] = barrier
        }
    }

    /// Applies a timeout that the store reported, and returns whether its result is valid.
    mutating func timeOut(_ request: RequestID, _ result: ExpectedResult) -> Bool {
        for name in barriers.keys {
            guard var barrier = barriers[name] else { continue }
            if let index = barrier.arrivedMembers.firstIndex(where: { $0.request == request }) {
                if barrier.arrivedMembers[index].expiresAt != nil {
                    barriers[name]?.arrivedMembers.remove(at: index)
                    // The number of arrivals depends on the order of the entry's timers.
                    guard case .withdrawn(let generation, let arrived, let parties) = result else {
                        return false
                    }
                    return generation == barrier.generation && parties == barrier.settings.parties
                        && arrived < parties - 1
                }
                barrier.arrivedMembers[index].request = nil
                barriers[name] = barrier
                return result
                    == .arrived(
                        barrier.generation, arrived: barrier.arrivedMembers.count,
                        parties: barrier.settings.parties)
            }
            if let index = barrier.releasedMembers.firstIndex(where: { $0.request == request }) {
                barrier.releasedMembers[index].request = nil
                barriers[name] = barrier
                return result
                    == .left(barrier.released, left: barrier.left, parties: barrier.releasedMembers.count)
            }
        }
        return false
    }
}

// MARK: - One barrier

extension BarrierModel.Barrier {
    typealias Ended = [RequestID: BarrierModel.ExpectedResult]

    fileprivate mutating func configure(_ settings: BarrierSettings) -> BarrierModel.ExpectedResult {
        let isSame = settings.parties == self.settings.parties && settings.isOnce == self.settings.isOnce
        guard isSame || count == 0 else {
            return .refused(.partiesMismatch(name, parties: self.settings.parties))
        }
        self.settings = settings
        return .configured(isNew: false)
    }

    fileprivate mutating func arrive(
        _ command: Arrival, _ request: RequestID, at time: WallTime, _ ended: inout Ended
    ) -> BarrierModel.ExpectedResult {
        if command.parties > 0, command.parties != settings.parties {
            return .refused(.partiesMismatch(name, parties: settings.parties))
        }
        let old = releasedMembers.firstIndex { $0.name == command.member }
        if let wanted = command.generation, wanted != generation {
            guard wanted == released, let old else {
                return .refused(.generationMismatch(name, current: generation))
            }
            return notify(old)
        }
        if let old, !releasedMembers[old].isNotified, command.generation == nil { return notify(old) }
        if let broken { return .refusedBroken(generation, broken) }
        if isOpen {
            return .released(
                released, index: old.map { releasedMembers[$0].index }, parties: releasedMembers.count)
        }
        if let old { markLeft(old, &ended) }
        if arrivedMembers.count + 1 == settings.parties,
            !arrivedMembers.contains(where: { $0.name == command.member })
        {
            for member in arrivedMembers where member.expiresAt.map({ $0 <= time }) == true {
                _ = leave(member.name, 0, .none, &ended)
            }
        }
        let index = arrivedMembers.firstIndex { $0.name == command.member } ?? arrivedMembers.endIndex
        if index == arrivedMembers.endIndex {
            arrivedMembers.append(BarrierModel.Member(name: command.member))
        }
        arrivedMembers[index].lease = command.lease
        if arrivedMembers.count == settings.parties { return release(index, &ended) }
        let now = BarrierModel.ExpectedResult.arrived(
            generation, arrived: arrivedMembers.count, parties: settings.parties)
        if let waiting = arrivedMembers[index].request { ended[waiting] = now }
        arrivedMembers[index].request = command.wait > 0 ? request : nil
        return command.wait > 0
            ? .waiting(generation, arrived: arrivedMembers.count, parties: settings.parties) : now
    }

    private mutating func notify(_ index: Int) -> BarrierModel.ExpectedResult {
        releasedMembers[index].isNotified = true
        return .released(released, index: releasedMembers[index].index, parties: releasedMembers.count)
    }

    /// Releases the barrier. `last` is the index of the last member to arrive.
    private mutating func release(_ last: Int, _ ended: inout Ended) -> BarrierModel.ExpectedResult {
        for member in releasedMembers {
            if let waiting = member.request { ended[waiting] = .broken(released, .overtaken) }
        }
        for index in arrivedMembers.indices {
            arrivedMembers[index].index = index + 1
            arrivedMembers[index].isNotified = index == last || arrivedMembers[index].request != nil
            if let waiting = arrivedMembers[index].request {
                ended[waiting] = .released(generation, index: index + 1, parties: settings.parties)
            }
            arrivedMembers[index].request = nil
        }
        (releasedMembers, arrivedMembers, released, left) = (arrivedMembers, [], generation, 0)
        if !settings.isOnce { generation += 1 }
        return .released(released, index: last + 1, parties: settings.parties)
    }

    fileprivate mutating func leave(
        _ name: String, _ wait: Int64, _ request: RequestID, _ ended: inout Ended
    ) -> BarrierModel.ExpectedResult {
        if let index = arrivedMembers.firstIndex(where: { $0.name == name }) {
            let member = arrivedMembers.remove(at: index)
            let result = BarrierModel.ExpectedResult.withdrawn(
                generation, arrived: arrivedMembers.count, parties: settings.parties)
            if let waiting = member.request { ended[waiting] = result }
            return result
        }
        guard let index = releasedMembers.firstIndex(where: { $0.name == name }) else {
            if let broken { return .refusedBroken(generation, broken) }
            return .refused(.notArrived(self.name, member: name))
        }
        markLeft(index, &ended)
        let now = BarrierModel.ExpectedResult.left(released, left: left, parties: releasedMembers.count)
        let waits = wait > 0 && left < releasedMembers.count
        if let waiting = releasedMembers[index].request { ended[waiting] = now }
        releasedMembers[index].request = waits ? request : nil
        return waits ? .leaving(released, left: left, parties: releasedMembers.count) : now
    }

    fileprivate mutating func markLeft(_ index: Int, _ ended: inout Ended) {
        guard !releasedMembers[index].hasLeft else { return }
        (releasedMembers[index].hasLeft, releasedMembers[index].isNotified, releasedMembers[index].lease) = (
            true, true, nil
        )
        left += 1
        guard left == releasedMembers.count else { return }
        for index in releasedMembers.indices {
            if let waiting = releasedMembers[index].request {
                ended[waiting] = .left(released, left: left, parties: releasedMembers.count)
            }
            releasedMembers[index].request = nil
        }
    }

    fileprivate mutating func reset(_ ended: inout Ended) -> BarrierModel.ExpectedResult {
        end(.reset, &ended)
        generation += 1
        broken = nil
        return .reset(generation)
    }

    fileprivate mutating func breakGeneration(_ cause: BarrierBreak.Cause, _ ended: inout Ended) {
        for member in arrivedMembers {
            if let waiting = member.request { ended[waiting] = .broken(generation, cause) }
        }
        arrivedMembers = []
    }

    fileprivate mutating func end(_ cause: BarrierBreak.Cause, _ ended: inout Ended) {
        breakGeneration(cause, &ended)
        for member in releasedMembers {
            if let waiting = member.request { ended[waiting] = .broken(released, cause) }
        }
        (releasedMembers, released, left) = ([], 0, 0)
    }
}
