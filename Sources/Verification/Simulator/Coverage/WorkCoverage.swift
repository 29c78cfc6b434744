import Consensus
import Primitives
import Replication
import Store

extension CoverageMark {
    static let work: [CoverageMark: String] = [
        .taskClaimTimedOut: "task claim expired",
        .taskClaimTimedOutLaterTerm: "task claim expired in a later term than it was granted in",
        .taskClaimEndedOnTheWay: "task claim expired while its completion was in flight",
        .taskFinishedByOther: "completion rejected because another worker has claimed the task",
        .taskCompletedAgain: "repeated request to complete a task returned the same result",
        .taskWorkerGone: "worker's lease ended while it held tasks",
        .taskWorkerFull: "worker at its capacity tried to claim a task",
        .taskClaimWithdrawn: "task claim withdrawn because the client disconnected",
        .taskGivenUp: "task failed because its last attempt timed out",
        .taskRetried: "failed task claimed again",
        .taskReadyAfterOthers: "task became ready because its last dependency completed",
        .taskFailedWithOther: "task failed because a dependency will not complete",
        .taskRepeated: "duplicate task detected by its dedupe id",
        .taskClaimedAfterStart: "node started from a state with claimed tasks",
        .partHelped: "slow job part assigned to a second worker as a backup",
        .partTooLate: "result arrived for a job part that was already done",
        .partTimedOut: "worker's claim on a job part expired",
        .jobCompleted: "job completed",
        .jobFailed: "job failed because a part failed too often",
        .jobWithQuorum: "job completed before all of its parts were done",
        .partitionGivenUp: "partition reassigned after its owner acknowledged the revocation",
        .partitionSpared: "partition revocation cancelled because the intended new owner left the group",
        .memberPutOut: "group member evicted because it did not release partitions in time",
        .memberSilent: "group member's time to live expired",
        .memberOfOldGeneration: "group member acknowledged a stale generation",
        .membersAfterStart: "node started from a state with group members",
        .scheduleFired: "schedule added a task",
        .scheduleSkipped: "schedule skipped a run because the previous task was unfinished",
        .loggedOver: "logged message expired",
        .loggedTakenTwice: "two requests removed the same logged message, and the second found nothing",
        .loggedOutlivesReader: "logged message pending for a participant whose lease has ended",
        .loggedForOneOfTwo: "logged message sent to a recipient that is unknown",
        .loggedAfterStart: "node started from a state with logged messages",
    ]
}

/// Counts coverage marks for tasks, jobs, consumer groups and messages sent through the Raft log.
final class WorkCoverage: SimulationEventListener {
    let eventKinds: SimulationEventKinds = [.firstCommitted, .returned, .started]
    private let coverage: CoverageCounts
    /// The Raft term in which each task claim was granted, by the claim's token.
    private var claimTerms: [UInt64: Term] = [:]
    /// The time at which each task claim expired, by the claim's token.
    private var expiredAt: [UInt64: Instant] = [:]
    private var failed: Set<TaskID> = []
    /// The number of runs that each schedule has skipped.
    private var skipped: [String: UInt64] = [:]
    /// The messages that were removed from their inboxes.
    private var taken: Set<UInt64> = []

    init(_ coverage: CoverageCounts) { self.coverage = coverage }

    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation) {
        switch event {
        case .firstCommitted(_, let from, let upTo):
            try observations.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                let term = observations.committedLog.term(at: index) ?? .zero
                for event in ghost.notifications { record(event, term, observations.time, ghost) }
                if let outcome = applied.ownOutcome { record(ghost.command.operation, outcome, ghost) }
            }
        case .returned(let operation):
            guard case .write(let write, _) = operation.action, let complete = write.action as? CompleteTask,
                case .written(.rejected(.coordination(.task(.notHolder))))? = operation.outcome,
                let expiredAt = expiredAt[complete.token]
            else { return }
            coverage.hit(.taskClaimEndedOnTheWay, if: expiredAt > operation.invoked)
        case .started(let node):
            guard let keyspace = observations.source?.keyspace(of: node) else { return }
            coverage.hit(.taskClaimedAfterStart, if: keyspace.taskCounts[.claimed] > 0)
            coverage.hit(.membersAfterStart, if: !keyspace.groupMembers(of: CoordinationClient.group).isEmpty)
            let hasMessages = CoordinationClient.inboxes.contains {
                keyspace.depth(of: .init(inbox: $0, isNode: false)) > 0
            }
            coverage.hit(.loggedAfterStart, if: hasMessages)
        default: break
        }
    }

    private func record(
        _ event: Coordination.Notification, _ term: Term, _ time: Instant, _ ghost: CoordinationGhost
    ) {
        switch event {
        case .transitioned(.task(let id, _, let token, let from, let to, let cause)):
            switch cause {
            case .claimed:
                claimTerms[token] = term
                coverage.hit(.taskRetried, if: failed.contains(id))
            case .timedOut:
                expiredAt[token] = time
                coverage.hit(.taskClaimTimedOut)
                coverage.hit(.taskClaimTimedOutLaterTerm, if: claimTerms[token].map { $0 < term } ?? false)
                coverage.hit(.taskGivenUp, if: to == .failed)
            case .retried: failed.insert(id)
            case .withdrawn: coverage.hit(.taskClaimWithdrawn)
            case .dependencyFailed: coverage.hit(.taskFailedWithOther, if: from == .waiting)
            default: break
            }
        case .transitioned(.part(let id, _, _, _, _, _, let cause)):
            coverage.hit(.partHelped, if: cause == .backedUp)
            coverage.hit(.partTimedOut, if: cause == .timedOut)
            let job = ghost.jobs?.jobs.first { $0.id == id }
            if case .failed? = job?.status { coverage.hit(.jobFailed) }
        case .transitioned(.member(_, let member, let from, _, let cause)):
            record(member, from, cause, ghost.isFiring)
        case .messageEnded(_, wasTaken: false): coverage.hit(.loggedOver)
        default: break
        }
    }

    private func record(
        _ member: GroupMember, _ from: GroupMemberState, _ cause: GroupMemberCause, _ isFiring: Bool
    ) {
        switch cause {
        case .acknowledged: coverage.hit(.partitionGivenUp)
        case .spared: coverage.hit(.partitionSpared)
        case .gone where isFiring: coverage.hit(from == .revoking ? .memberPutOut : .memberSilent)
        default: break
        }
    }

    private func record(_ operation: Store.Operation, _ outcome: Outcome, _ ghost: CoordinationGhost) {
        switch (operation, outcome) {
        case (_, .rejected(.coordination(.group(.generationMismatch)))):
            coverage.hit(.memberOfOldGeneration)
        case (.coordinate(.act(let action)), _): record(action.value, outcome, ghost)
        case (.coordinate(.timers(.fire)), _):
            coverage.hit(.taskWorkerGone, if: ghost.hasTransition(.workerGone))
            for schedule in ghost.work?.schedules ?? [] {
                coverage.hit(.scheduleFired, if: schedule.last?.time == ghost.work?.time)
                coverage.hit(.scheduleSkipped, if: schedule.skipped > skipped[schedule.name] ?? 0)
                skipped[schedule.name] = schedule.skipped
            }
            guard let inboxes = ghost.inboxes else { return }
            let names = Set(inboxes.participants.map(\.name))
            coverage.hit(
                .loggedOutlivesReader,
                if: inboxes.messages.keys.contains {
                    CoordinationClient.participants.contains($0) && !names.contains($0)
                })
        default: break
        }
    }

    /// Counts coverage marks for the outcome of completing one part of a job.
    private func record(at id: JobID, _ outcome: Outcome, _ ghost: CoordinationGhost) {
        switch outcome {
        case .rejected(.coordination(.job(.partDone))): coverage.hit(.partTooLate)
        case .coordinated:
            guard let job = ghost.jobs?.jobs.first(where: { $0.id == id }), !job.isRunning else { return }
            coverage.hit(.jobCompleted)
            coverage.hit(.jobWithQuorum, if: job.done < job.count)
        default: break
        }
    }

    private func record(_ action: any Action, _ outcome: Outcome, _ ghost: CoordinationGhost) {
        switch (action, outcome) {
        case (let complete as CompletePart, _): record(at: complete.id, outcome, ghost)
        case (let acknowledge as AcknowledgeInbox, .coordinated):
            coverage.hit(.loggedTakenTwice, if: acknowledge.offsets.contains { taken.contains($0) })
            taken.formUnion(acknowledge.offsets)
        case (is SendLoggedMessage, .coordinated(.participant(.sent(let deliveries)))):
            coverage.hit(.loggedForOneOfTwo, if: deliveries.contains(.unknown))
        case (let complete as CompleteTask, .rejected(.coordination(.task(.notHolder)))):
            let task = ghost.work?.tasks.first { $0.id == complete.id }
            if case .claimed(let claim)? = task?.status {
                coverage.hit(.taskFinishedByOther, if: claim.token > complete.token)
            }
        case (is CompleteTask, .coordinated(.task(.completed))):
            coverage.hit(.taskCompletedAgain, if: !ghost.hasTransition(.completed))
            coverage.hit(.taskReadyAfterOthers, if: ghost.hasTransition(.due))
        case (let request as ClaimTasks, .coordinated(.task(.claimed([])))):
            let name = request.worker
            guard let worker = ghost.work?.workers.first(where: { $0.name == name }) else { return }
            let claims = ghost.work?.tasks.count { task in
                if case .claimed(let claim) = task.status { claim.worker == name } else { false }
            }
            coverage.hit(.taskWorkerFull, if: claims ?? 0 >= worker.capacity)
        case (is AddTask, .coordinated(.task(.added(_, _, isNew: false)))): coverage.hit(.taskRepeated)
        default: break
        }
    }
}

extension CoordinationGhost {
    /// Returns whether any task changed state for this cause.
    fileprivate func hasTransition(_ cause: TaskCause) -> Bool {
        notifications.contains {
            if case .transitioned(.task(_, _, _, _, _, cause)) = $0 { true } else { false }
        }
    }
}
