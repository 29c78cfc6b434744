import NodeSettings
import Primitives
import Store

/// Proposes the lock delay that `parley restore` has saved, ahead of this replica's first clients.
final class LockDelayProposer: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let delay: LockDelay
    private var next: Instant = .zero

    init?(core: ReplicaCore, records: ReplicaRecords, submitter: CommandSubmitter) {
        guard core.keyspace.memberList.version == 0,
            let saved = records.lockDelay
        else { return nil }
        environment = core.environment
        self.core = core
        self.submitter = submitter
        delay = saved
    }

    func propose() {
        guard core.keyspace.memberList.version == 0, next <= now else { return }
        // A proposal waits only a few election timeouts for a leader.
        next = now + configuration.electionTimeout
        submitter.submitInternal(.act(AnyAction(DelayLocks { $0.delay = delay })))
    }
}
