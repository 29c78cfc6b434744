@testable import Store

// Test shorthands for barrier commands and outcomes.

struct BarrierCommand {
    let action: any Action

    static func configure(_ barrier: String, _ terms: BarrierSettings) -> BarrierCommand {
        BarrierCommand(action: PutBarrier { ($0.barrier, $0.settings) = (barrier, terms) })
    }

    static func arrive(_ barrier: String, _ arrival: Arrival) -> BarrierCommand {
        BarrierCommand(action: ArriveAtBarrier { ($0.barrier, $0.arrival) = (barrier, arrival) })
    }

    static func leave(_ barrier: String, member: String, wait: Int64) -> BarrierCommand {
        BarrierCommand(action: LeaveBarrier { ($0.barrier, $0.member, $0.wait) = (barrier, member, wait) })
    }

    static func reset(_ barrier: String) -> BarrierCommand {
        BarrierCommand(action: ResetBarrier { $0.barrier = barrier })
    }

    static func delete(_ barrier: String) -> BarrierCommand {
        BarrierCommand(action: DeleteBarrier { $0.barrier = barrier })
    }
}

extension CoordinationCommand {
    static func barrier(_ command: BarrierCommand) -> CoordinationCommand { .act(AnyAction(command.action)) }
}

extension CoordinationOutcome {
    static func barrier(_ outcome: BarrierOutcome) -> CoordinationOutcome { .done(AnyResult(outcome)) }

    var barrier: BarrierOutcome? {
        if case .done(let result) = self { result.value as? BarrierOutcome } else { nil }
    }
}

extension Outcome {
    static func barrier(_ outcome: BarrierOutcome) -> Outcome { .done(outcome) }
}

extension BarrierSettings {
    init(parties: Int, timeToLive: Int64 = 0, isOnce: Bool = false) {
        self.init()
        (self.parties, self.timeToLive, generations) = (parties, timeToLive, isOnce ? .once : .cyclic)
    }
}

extension Arrival {
    init(
        member: String, wait: Int64 = 0, lease: String? = nil, generation: UInt64? = nil, parties: Int = 0
    ) {
        self.init()
        (self.member, self.wait, self.lease) = (member, wait, lease)
        (self.generation, self.parties) = (generation, parties)
    }
}
