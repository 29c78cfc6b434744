import Consensus
import NodeCore
import Primitives
import Replication
import Store

extension Mark {
    static let work: [Mark: String] = [
        .taskClaimTimedOut: "task claim expired",
        .taskClaimTimedOutLaterTerm: "task claim expired in a later term than it was granted in",
        .taskClaimEndedOnTheWay: "task claim expired while its completion was in flight",
        .taskFinishedByOther: "completion rejected because another worker has claimed the task",
        .taskCompletedAgain: "repeated completion returned the same result",
        .taskWorkerGone: "worker's lease ended while it held tasks",
        .taskWorkerFull: "claim by a worker that is at its capacity",
        .taskClaimWithdrawn: "task claim withdrawn because the client disconnected",
        .taskGivenUp: "task failed because its last attempt timed out",
        .taskRetried: "failed task claimed again",
        .taskReadyAfterOthers: "task became ready because its last dependency completed",
        .taskFailedWithOther: "task failed because a dependency will not complete",
        .taskRepeated: "duplicate task detected by its dedupe id",
        .taskClaimedAfterStart: "node started from a state with claimed tasks",
        .partHelped: "slow job part assigned to a second worker as a backup",
        .partTooLate: "result arrived for a part that was already done",
        .partTimedOut: "claim of a part expired",
        .jobCompleted: "job completed",
        .jobFailed: "job failed because a part failed too often",
        .jobWithQuorum: "job completed before all of its parts were done",
        .partitionGivenUp: "partition reassigned after its owner acknowledged the revocation",
        .partitionSpared: "partition revocation cancelled because the new owner left",
        .memberPutOut: "group member evicted because it did not release partitions in time",
        .memberSilent: "group member's time to live expired",
        .memberOfOldGeneration: "group member acknowledged a stale generation",
        .membersAfterStart: "node started from a state with group members",
        .scheduleFired: "schedule added a task",
        .scheduleSkipped: "schedule skipped a run because the previous task was unfinished",
        .loggedOver: "logged message expired",
        .loggedTakenTwice: "logged message removed by two requests, of which the second finds nothing",
        .loggedOutlivesReader: "logged message pending for a participant whose lease has ended",
        .loggedForOneOfTwo: "logged message for two recipients, one of them unknown",
        .loggedAfterStart: "node started from a state with logged messages",
    ]
}

/// Counts coverage marks for tasks, jobs, groups and logged messages.
final class WorkMarks: FactListener {
    let facts: FactKinds = [.grown, .returned, .started]
    private let book: MarkBook
    /// The term in which each claim was granted, by token.
    private var given: [UInt64: Term] = [:]
    /// The time at which each claim expired.
    private var ended: [UInt64: Instant] = [:]
    private var failed: Set<TaskID> = []
    /// The number of runs that each schedule has skipped.
    private var skipped: [String: UInt64] = [:]
    /// The messages that were removed from their inboxes.
    private var taken: Set<UInt64> = []

    init(_ book: MarkBook) { self.book = book }

    func take(_ fact: Fact, _ chronicle: Chronicle) throws(Violation) {
        switch fact {
        case .grown(_, let from, let upTo):
            try chronicle.forEachCoordination(from: from, upTo: upTo) {
                index, applied, ghost throws(Violation) in
                let term = chronicle.ledger.term(at: index) ?? .zero
                for news in ghost.news { look(news, term, chronicle.time, ghost) }
                if let outcome = applied.ownOutcome { look(ghost.command.operation, outcome, ghost) }
            }
        case .returned(let operation):
            guard case .write(let write, _) = operation.action, let complete = write.action as? CompleteTask,
                case .written(.refused(.coordination(.task(.notHolder))))? = operation.outcome,
                let ended = ended[complete.token]
            else { return }
            book.hit(.taskClaimEndedOnTheWay, if: ended > operation.invoked)
        case .started(let node):
            guard let keyspace = chronicle.source?.keyspace(of: node) else { return }
            book.hit(.taskClaimedAfterStart, if: keyspace.taskCounts[.claimed] > 0)
            book.hit(.membersAfterStart, if: !keyspace.groupMembers(of: CoordinationClient.group).isEmpty)
            let hasMessages = CoordinationClient.inboxes.contains { keyspace.loggedCount(in: $0) > 0 }
            book.hit(.loggedAfterStart, if: hasMessages)
        default: break
        }
    }

    private func look(_ news: Coordination.News, _ term: Term, _ time: Instant, _ ghost: CoordinationGhost) {
        switch news {
        case .stepped(.task(let id, _, let token, let from, let to, let cause)):
            switch cause {
            case .claimed:
                given[token] = term
                book.hit(.taskRetried, if: failed.contains(id))
            case .timedOut:
                ended[token] = time
                book.hit(.taskClaimTimedOut)
                book.hit(.taskClaimTimedOutLaterTerm, if: given[token].map { $0 < term } ?? false)
                book.hit(.taskGivenUp, if: to == .failed)
            case .retried: failed.insert(id)
            case .withdrawn: book.hit(.taskClaimWithdrawn)
            case .dependencyFailed: book.hit(.taskFailedWithOther, if: from == .waiting)
            default: break
            }
        case .stepped(.part(let id, _, _, _, _, _, let cause)):
            book.hit(.partHelped, if: cause == .backedUp)
            book.hit(.partTimedOut, if: cause == .timedOut)
            let job = ghost.jobs?.jobs.first { $0.id == id }
            if case .failed? = job?.standing { book.hit(.jobFailed) }
        case .stepped(.member(_, let member, let from, _, let cause)):
            look(member, from, cause, ghost.isFiring)
        case .messageEnded(_, wasTaken: false): book.hit(.loggedOver)
        default: break
        }
    }

    private func look(
        _ member: GroupMember, _ from: GroupMemberState, _ cause: GroupMemberCause, _ isFiring: Bool
    ) {
        switch cause {
        case .acknowledged: book.hit(.partitionGivenUp)
        case .spared: book.hit(.partitionSpared)
        case .gone where isFiring: book.hit(from == .revoking ? .memberPutOut : .memberSilent)
        default: break
        }
    }

    private func look(_ operation: Store.Operation, _ outcome: Outcome, _ ghost: CoordinationGhost) {
        switch (operation, outcome) {
        case (_, .refused(.coordination(.group(.otherGeneration)))):
            book.hit(.memberOfOldGeneration)
        case (.coordinate(.act(let action)), _): look(action.value, outcome, ghost)
        case (.coordinate(.timers(.fire)), _):
            book.hit(.taskWorkerGone, if: ghost.hasStep(.workerGone))
            for schedule in ghost.work?.schedules ?? [] {
                book.hit(.scheduleFired, if: schedule.last?.time == ghost.work?.time)
                book.hit(.scheduleSkipped, if: schedule.skipped > skipped[schedule.name] ?? 0)
                skipped[schedule.name] = schedule.skipped
            }
            guard let inboxes = ghost.inboxes else { return }
            let names = Set(inboxes.participants.map(\.name))
            book.hit(
                .loggedOutlivesReader,
                if: inboxes.messages.keys.contains {
                    CoordinationClient.participants.contains($0) && !names.contains($0)
                })
        default: break
        }
    }

    /// Records the completion of a job's part.
    private func look(at id: JobID, _ outcome: Outcome, _ ghost: CoordinationGhost) {
        switch outcome {
        case .refused(.coordination(.job(.partDone))): book.hit(.partTooLate)
        case .coordinated:
            guard let job = ghost.jobs?.jobs.first(where: { $0.id == id }), !job.isRunning else { return }
            book.hit(.jobCompleted)
            book.hit(.jobWithQuorum, if: job.done < job.count)
        default: break
        }
    }

    private func look(_ action: any Action, _ outcome: Outcome, _ ghost: CoordinationGhost) {
        switch (action, outcome) {
        case (let complete as CompletePart, _): look(at: complete.id, outcome, ghost)
        case (let acknowledge as AcknowledgeInbox, .coordinated):
            book.hit(.loggedTakenTwice, if: acknowledge.numbers.contains { taken.contains($0) })
            taken.formUnion(acknowledge.numbers)
        case (is SendLoggedMessage, .coordinated(.participant(.sent(let deliveries)))):
            book.hit(.loggedForOneOfTwo, if: deliveries.contains(.unknown))
        case (let complete as CompleteTask, .refused(.coordination(.task(.notHolder)))):
            let task = ghost.work?.tasks.first { $0.id == complete.id }
            if case .claimed(let claim)? = task?.standing {
                book.hit(.taskFinishedByOther, if: claim.token > complete.token)
            }
        case (is CompleteTask, .coordinated(.task(.completed))):
            book.hit(.taskCompletedAgain, if: !ghost.hasStep(.completed))
            book.hit(.taskReadyAfterOthers, if: ghost.hasStep(.due))
        case (let request as ClaimTasks, .coordinated(.task(.claimed([])))):
            let name = request.worker
            guard let worker = ghost.work?.workers.first(where: { $0.name == name }) else { return }
            let claims = ghost.work?.tasks.count { task in
                if case .claimed(let claim) = task.standing { claim.worker == name } else { false }
            }
            book.hit(.taskWorkerFull, if: claims ?? 0 >= worker.capacity)
        case (is AddTask, .coordinated(.task(.added(_, _, isNew: false)))): book.hit(.taskRepeated)
        default: break
        }
    }
}

extension CoordinationGhost {
    /// Returns whether a task made a transition with this cause.
    fileprivate func hasStep(_ cause: TaskCause) -> Bool {
        news.contains { if case .stepped(.task(_, _, _, _, _, cause)) = $0 { true } else { false } }
    }
}
