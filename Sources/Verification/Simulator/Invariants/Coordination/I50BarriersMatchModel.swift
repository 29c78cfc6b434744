import Consensus
import Primitives
import Replication
import Store

/// After every committed entry, barriers, their parties and their responses match ``BarrierModel``. A
/// generation (one round of the barrier) is released exactly when its last party arrives, and a repeated
/// arrival counts once. All waiters are notified together, in arrival order. If a party's lease ends, the
/// round fails for all parties.
final class BarriersMatchModel: CoordinationInvariant {
    static let name = "I50"
    static let summary =
        """
        A barrier releases all parties together when the last one arrives, and never earlier. If it breaks, \
        it breaks for all parties.
        """
    private var model = BarrierModel()
    private var leases: Set<String> = []

    func check(
        _ applied: StoreGhost.Applied, _ ghost: CoordinationGhost, term _: Term, _ index: LogIndex
    ) throws(Violation) {
        let liveLeases = Set(ghost.leases.map(\.id))
        defer { leases = liveLeases }
        model.ended = [:]
        model.time = ghost.time
        var settled: [RequestID: BarrierModel.ExpectedResult] = [:]
        for case .settled(let request, .done(let result)) in ghost.notifications {
            if let outcome = result.value as? BarrierOutcome {
                settled[request] = BarrierModel.ExpectedResult(outcome)
            }
        }
        if let outcome = applied.ownOutcome { try apply(applied, outcome, ghost, index) }
        if case .coordinate(.timers(.fire)) = ghost.command.operation {
            try fire(&settled, ghost, index)
        }
        let ended = leases.subtracting(liveLeases)
        if !ended.isEmpty {
            model.end(leases: ended) { name in ghost.barriers.first { $0.state.name == name }?.state.broken }
        }
        try require(
            settled == model.ended,
            "entry \(index) completes the waiting barrier requests \(settled); expected \(model.ended)")
        try compare(ghost, index)
    }

    private func apply(
        _ applied: StoreGhost.Applied, _ outcome: Outcome, _ ghost: CoordinationGhost, _ index: LogIndex
    ) throws(Violation) {
        switch ghost.command.operation {
        case .coordinate(.act(let action)):
            guard let expected = model.apply(action.value, applied.request, leases) else { return }
            try require(
                BarrierModel.ExpectedResult(outcome) == expected,
                "the command \(action) in entry \(index) resulted in \(outcome); expected \(expected)")
        case .coordinate(.abandon(let request)): model.abandon(request)
        default: break
        }
    }

    /// Applies wait timeouts and the expiry of unused barriers. Another invariant checks their timing.
    private func fire(
        _ settled: inout [RequestID: BarrierModel.ExpectedResult], _ ghost: CoordinationGhost,
        _ index: LogIndex
    ) throws(Violation) {
        for (request, expected) in settled {
            switch expected {
            case .arrived, .withdrawn: break
            case .left(_, let left, let parties) where left < parties: break
            default: continue
            }
            try require(
                model.timeOut(request, expected),
                """
                entry \(index) times out the barrier wait of request \(request) with the invalid result \
                \(expected)
                """
            )
            settled[request] = nil
        }
        for barrier in ghost.barriers {
            let present: Set<String> = Set(barrier.arrivedMembers.map(\.name))
            model.barriers[barrier.state.name]?.arrivedMembers.removeAll {
                $0.request == nil && $0.expiresAt != nil && !present.contains($0.name)
            }
        }
        let known = Set(ghost.barriers.map(\.state.name))
        for (name, barrier) in model.barriers where barrier.settings.timeToLive > 0 && !known.contains(name) {
            model.end(name)
        }
    }

    private func compare(_ ghost: CoordinationGhost, _ index: LogIndex) throws(Violation) {
        try require(
            Set(ghost.barriers.map(\.state.name)) == Set(model.barriers.keys),
            "after entry \(index) the store has barriers \(ghost.barriers.map(\.state.name)); expected "
                + "\(model.barriers.keys.sorted())")
        for barrier in ghost.barriers {
            guard let expected = model.barriers[barrier.state.name] else { continue }
            let state = barrier.state
            let here = expected.isOpen ? [] : barrier.arrivedMembers
            try require(
                state.generation == expected.generation && state.arrived == expected.count
                    && state.released == expected.released && state.left == expected.left
                    && state.broken == expected.broken && state.settings == expected.settings
                    && here.elementsEqual(expected.arrivedMembers, by: Self.isSame)
                    && barrier.releasedMembers.elementsEqual(expected.releasedMembers, by: Self.isSame),
                "after entry \(index) the store has \(barrier); expected \(expected)")
            for (position, member) in expected.arrivedMembers.enumerated() {
                let expiry: WallTime? = barrier.expiries[member.name]
                try require(
                    (expiry != nil)
                        == (ghost.level >= FormatLevel(6) && (member.request != nil || member.lease == nil)),
                    "after entry \(index), the arrival of \(member.name) has the wrong owner")
                model.barriers[state.name]?.arrivedMembers[position].expiresAt = expiry
            }
        }
    }

    private static func isSame(_ member: BarrierMember, _ expected: BarrierModel.Member) -> Bool {
        member.name == expected.name && member.lease == expected.lease && member.index == expected.index
            && member.isWaiting == (expected.request != nil) && member.hasLeft == expected.hasLeft
    }
}
