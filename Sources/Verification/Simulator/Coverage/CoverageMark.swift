/// A rare state that a simulated cluster can reach. Counting these states shows that the simulation exercises
/// the code paths where bugs could hide. ``summary`` describes each one.
public enum CoverageMark: Int, CaseIterable, Sendable {
    // MARK: Elections

    case voteDeniedStaleLog
    case voteDeniedAlreadyVoted
    case voteDeniedLeaderKnown
    case voteRepeated
    case voteRequestOfOldTerm
    case voteRequestIgnored
    case voteAgainstLivingLeader
    case preVoteDeniedLiveLeader
    case preVoteDeniedStaleLog
    case preVoteDeniedOldTerm
    case preVoteGrantedByLeaderless
    case preVoteGrantLate
    case preVoteLost
    case preCandidateHeardLeader
    case preCandidateBeatenByTerm
    case electionSplit
    case electionLost
    case candidateBeatenByAppend
    case candidateBeatenByTerm
    case candidateDied
    case voteOnItsWayAtDeath
    case checkQuorumStepDown
    case leaderDeposedByTerm
    case leaderDeposedByLeader
    case electionByTimeout
    case electionByDisconnect
    case electionByTransfer
    case leaderElectedAgain
    case leaderElectedAfterRestart
    case electedWithUncommitted
    case electedByBareQuorum
    case electedBesideLeader
    case electedBesidePausedLeader
    case termsWithoutLeader
    case termSkipped
    case allVotedForOne
    case termRememberedAfterRestart

    // MARK: Membership

    case membersJoint
    case membersRemovedFromLog
    case electedWhileJoint
    case learnerPromoted
    case newcomerStarted
    case newcomerVotes
    case newcomerLeads
    case changeTakenOver
    case leaderRemoved
    case removedTold
    case removedToldAgain
    case foundersGone

    // MARK: Log replication and commits

    case conflictTruncatedOne
    case conflictTruncatedMany
    case truncatedAfterRestart
    case truncatedBeforeDurable
    case truncatedDurable
    case truncatedOwnEntries
    case oldTermCommitted
    case oldTermCommittedByNoop
    case commitWithoutOwnDisk
    case commitByHeartbeat
    case commitJump
    case appendRepeated
    case appendOverlaps
    case appendOfOldTerm
    case appendBeyondLog
    case appendConflictsBefore
    case appendBelowCommit
    case appendReordered
    case matchLate
    case matchRepeated
    case rejectionLate
    case answerOfOldTerm
    case answerToFormerLeader
    case backOffSkips
    case backOffSkipsTerm
    case entriesReadBack
    case readBackGone
    case readBackCut
    case followerShortened
    case followerFarBehind
    case bigPersist
    case termsInOnePersist
    case threePersistsOnTheirWay
    case applyPutOff
    case leaderDiedWithUncommitted
    case leaderDiedWithCommitted
    case uncommittedSurvived
    case peerGaveUp
    case staleLeaderTold

    // MARK: Checkpoints and snapshots

    case snapshotOffered
    case snapshotOfferedAgain
    case snapshotOfferUseless
    case snapshotOfferInLog
    case snapshotInstalled
    case snapshotTooLate
    case secondSnapshot
    case appendDuringFetch
    case conflictDuringFetch
    case electedDuringFetch
    case fetchReplaced
    case fetchFailed
    case snapshotRefused
    case installInterrupted
    case installCutByCrash
    case checkpointDuringInstall
    case installDuringCheckpoint
    case checkpointLate
    case checkpointWritten
    case checkpointInterrupted
    case checkpointFailed
    case checkpointOnLeader
    case restartFromCheckpointAndLog
    case restartFromCheckpointOnly
    case restartFromLogOnly
    case restartFromOlderCheckpoint
    case logCut
    case logCutWhileLagging
    case snapshotInParts
    case snapshotPartGone
    case snapshotServedByFormerLeader
    case checkpointFoundDamaged
    case checkpointReplaced
    case appliedByInstall

    // MARK: Writes

    case writeForwarded
    case writeResent
    case writeResentSameTerm
    case forwardRefusedDeposed
    case forwardRefusedOverloaded
    case forwardRefusedStorage
    case forwardUndelivered
    case forwardUncertain
    case forwardRepeatedDropped
    case batchRepeatedDropped
    case batchOfFormerLife
    case batchOutOfOrder
    case writeRefusedNoLeader
    case writeRefusedNotLeader
    case writeRefusedOverloaded
    case writeRefusedStorage
    case writeUnknown
    case unknownApplied
    case unknownNotApplied
    case unknownAppliedLate
    case answerLost
    case answeredByAnotherTerm
    case answeredAfterRestartOfLeader
    case guardFailed
    case rangeDeleted
    case batchPartlyExists
    case incrementRefused
    case historyCompacted
    case historyCompactedByCommand
    case commitTimeHeld

    // MARK: Transactions

    case transactionThen
    case transactionElse
    case transactionRefused
    case transactionStepRefused
    case transactionOverlapRefused
    case transactionUnchanged
    case transactionNestedHeld
    case transactionNestedElse
    case transactionNestedIdle
    case transactionNestedOnWritten
    case transactionReadsOwnWrite
    case transactionListsOwnWrites
    case transactionRangeDeleted
    case transactionCountFailed
    case transactionEvaluated
    case transactionEvaluatedOnFollower
    case transactionEvaluationRefused
    case transactionUnknownApplied
    case transactionUnknownRefused
    case transactionUnknownNotApplied
    case transactionResent
    case transactionByAnotherTerm

    // MARK: Leases, locks, queues and request outcomes

    case leaseRenewed
    case leaseExpired
    case leaseExpiredWithKeys
    case leaseExpiredInLaterTerm
    case leaseRenewalTooLate
    case leasesExpiredTogether
    case firingHitNothing
    case firingOfDeposedLeader
    case timeLeftRecorded
    case seatReadersTogether
    case seatReaderBehindWriter
    case seatWaiterLetIn
    case seatWaiterLetInLaterTerm
    case seatTakenOver
    case seatClosedByDelay
    case seatWaitTimedOut
    case seatLeaseEndedWaiting
    case seatWaiterAbandoned
    case seatHoldAbandoned
    case seatReleasedAgain
    case seatCandidateOvertook
    case seatPermitsShared
    case waitersInSnapshot
    case waitersAfterStart
    case messageRedelivered
    case messageRedeliveredLaterTerm
    case messageDied
    case messageAcknowledgedTooLate
    case messageNeverSeen
    case messageRepeated
    case onceReplayed
    case onceReplayedElsewhere
    case onceReplayedLaterTerm
    case onceReused
    case onceParkedWithOriginal
    case onceToldEndOfWait
    case onceParkedElsewhere
    case fencePassed
    case fencesPassedTogether
    case fenceStaleHeldByOther
    case fenceStaleHeldByNobody
    case fenceStaleOnTheWay
    case fencedRepeatedWhenStale
    case barrierReleased
    case barrierBroken
    case barrierRefusedBroken
    case barrierReset
    case barrierWaitTimedOut
    case barrierArrivedTwice
    case barrierLeftTogether
    case barrierPartyGone
    case cancelledInTime
    case cancelledTooLate
    case cancelledCame
    case cancelledCameAfterRestore

    // MARK: Tasks, jobs, groups and logged messages

    case taskClaimTimedOut
    case taskClaimTimedOutLaterTerm
    case taskClaimEndedOnTheWay
    case taskFinishedByOther
    case taskCompletedAgain
    case taskWorkerGone
    case taskWorkerFull
    case taskClaimWithdrawn
    case taskGivenUp
    case taskRetried
    case taskReadyAfterOthers
    case taskFailedWithOther
    case taskRepeated
    case taskClaimedAfterStart
    case partHelped
    case partTooLate
    case partTimedOut
    case jobCompleted
    case jobFailed
    case jobWithQuorum
    case partitionGivenUp
    case partitionSpared
    case memberPutOut
    case memberSilent
    case memberOfOldGeneration
    case membersAfterStart
    case scheduleFired
    case scheduleSkipped
    case loggedOver
    case loggedTakenTwice
    case loggedOutlivesReader
    case loggedForOneOfTwo
    case loggedAfterStart

    // MARK: Reads

    case readOnLeader
    case readOnFollower
    case readOfQuorumOfTwo
    case readAskedAgain
    case readRefusedByFormerLeader
    case readRefusedNoLeader
    case readRefusedNoQuorum
    case readRefusedOverloaded
    case readWaitsForApply
    case readAtLeaderNotReady
    case readAtDeposedLeader
    case readAcrossTerms
    case readDuringPause
    case readWhileDiskFull
    case readBesideUnsynced
    case readAfterRestart
    case readIndexLate
    case staleReadBehind
    case staleReadCurrent
    case staleReadDuringInstall
    case readOfManyKeys

    // MARK: Disks and restarts

    case groupSynced
    case tailLost
    case tailKept
    case tailPartly
    case hardStateLost
    case voteKept
    case diedInsideOperation
    case unsyncedKept
    case unsyncedGarbled
    case namesLost
    case segmentBegun
    case segmentsFreed
    case syncFailed
    case diskFailed
    case diskFull
    case diskFullWaitedOut
    case spaceShort
    case spaceReturned
    case leaderShortOfSpace
    case electedShortOfSpace
    case votedShortOfSpace
    case checkpointShortOfSpace
    case damageFound
    case checkpointMissing
    case startFailedOtherwise
    case startRepeated
    case injuredStart
    case injuredForGood
    case stalledDisk
    case leaderDiskBehind
    case staleDurable
    case crashBeforeFirstSync

    // MARK: Processes, clocks, transfers and the whole cluster

    case transferSucceeded
    case transferTimedOut
    case transferToLagging
    case transferWithUncommitted
    case transferNotLeader
    case transferSuperseded
    case transferToItself
    case transferEndedBySteppingDown
    case transferTargetDied
    case writeDuringTransfer
    case pausedLeaderDeposed
    case pausedLeaderGoesOn
    case pausedLongerThanElection
    case wallBackOnLeader
    case wallFarAhead
    case wholeClusterDown
    case wholeClusterBack
    case majorityDown
    case crashSoonAfterStart
    case crashLoop
    case leaderDied
    case leaderRestartedUnnoticed
    case requestLost
    case answerLostOnTheWay
    case requestDoubled
    case requestTimedOut
    case connectionBroken
    case peerGone
    case healedWithoutLeader
    case healedWithTwoLeaders
    case nodeDownAtHealing
    case quietTerm
    case manyTerms
    case oneTerm

    /// A one-line description of the state.
    public var summary: String { Self.allSummaries[rawValue] }

    /// Returns whether runs of `profile` can reach this state.
    func canBeReached(in profile: Profile) -> Bool {
        profile == .members || Self.members[self] == nil
    }

    private static let allSummaries: [String] = {
        let tables = [
            elections, members, logs, snapshots, writes, transactions, coordination, fences, work, reads,
            disks,
            cluster,
        ]
        return allCases.map { mark in
            for table in tables { if let summary = table[mark] { return summary } }
            return ""
        }
    }()
}

/// Returns all listeners that count coverage marks.
func allCoverageListeners(_ coverage: CoverageCounts) -> [any SimulationEventListener] {
    [
        ElectionCoverage(coverage), MembershipCoverage(coverage), LogCoverage(coverage),
        SnapshotCoverage(coverage), WriteCoverage(coverage),
        ReadCoverage(coverage),
        DiskCoverage(coverage), ClusterCoverage(coverage), TransactionCoverage(coverage),
        CoordinationCoverage(coverage), FenceCoverage(coverage), WorkCoverage(coverage),
    ]
}
