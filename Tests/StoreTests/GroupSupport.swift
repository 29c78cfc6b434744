@testable import Store

// Test shorthands for group commands and outcomes.

struct GroupCommand: Equatable {
    let action: AnyAction
    private init(_ action: any Action) { self.action = AnyAction(action) }

    static func configure(
        _ group: String, partitions: Int?, strategy: GroupStrategy?, revocationTime: Int64?
    ) -> GroupCommand {
        GroupCommand(
            PutGroup {
                ($0.group, $0.partitions, $0.strategy) = (group, partitions, strategy)
                $0.revocationTimeout = revocationTime
            })
    }

    static func join(_ group: String, worker: String, timeToLive: Int64) -> GroupCommand {
        GroupCommand(JoinGroup { ($0.group, $0.worker, $0.timeToLive) = (group, worker, timeToLive) })
    }

    static func sync(_ group: String, worker: String, generation: UInt64) -> GroupCommand {
        GroupCommand(SyncGroup { ($0.group, $0.worker, $0.generation) = (group, worker, generation) })
    }

    static func leave(_ group: String, worker: String) -> GroupCommand {
        GroupCommand(LeaveGroup { ($0.group, $0.worker) = (group, worker) })
    }

    static func delete(_ group: String) -> GroupCommand { GroupCommand(DeleteGroup { $0.group = group }) }
}

extension CoordinationOutcome {
    static func group(_ outcome: GroupOutcome) -> CoordinationOutcome { .done(AnyResult(outcome)) }
}
