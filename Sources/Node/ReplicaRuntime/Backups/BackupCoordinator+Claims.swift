// Confirms how far the files of an idle or ended store are complete.
import Backups
import NodeSettings
import Platform
import Primitives
import Storage
import Store

extension BackupCoordinator {
    /// Records how far this replica's files are complete.
    func recordClaim() {
        guard schedule?.written != nil, mayWrite, let history,
            let copied = incremental?.last
        else { return }
        let until: WallTime? = copied >= store.appliedIndex ? completeUntil : nil
        schedule?.plan.claims.record(
            .init(
                history: history, index: copied, until: until ?? WallTime(milliseconds: 0),
                digest: core.keyspace.logChain.digest(at: copied)), at: wall)
    }

    /// The root replica writes down the claims of all replicas.
    func advanceMarker(_ clock: BackupScheduler) {
        let plan: ScheduledBackups = clock.plan
        guard configuration.namespace == nil, !core.isRemoved, nextMarker <= now, clock.written != nil,
            mayWrite, let history, let marker = plan.claims.beginWrite(for: history)
        else { return }
        nextMarker = now + plan.incrementalInterval
        let node: String = configuration.name
        uploads.run {
            // A failure only ends the spans earlier. The backups themselves report a failing destination.
            try? marker.write(to: plan.open(), node: node, isFinal: false)
            plan.claims.endWrite()
        }
    }

    /// No entry after the store's last applied one was committed before this time.
    var completeUntil: WallTime? {
        guard store.end != nil else { return currentAsOf }
        return store.stay == nil ? core.groupStore.shards.sealedOwnStore?.record.completeUntil : nil
    }

    /// Other shards or another group continue the store, so it gets no further full backup, audit or branch.
    func finish(at end: LogIndex) {
        guard let next = schedule?.next else { return }
        guard end > .zero else { return (schedule, incremental) = (nil, nil) }
        // After a restart, only a full backup starts the incremental files.
        if incremental == nil, store.isDivided { return }
        if next != .never { incremental?.expedite(at: now) }
        schedule?.next = .never
        recordClaim()
    }
}
