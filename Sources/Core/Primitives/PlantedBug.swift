// Bugs that a test build can enable on demand, to verify that the simulator detects them. Each occurred in a
// real Raft implementation or coordination service.
//
// In a production build `isPlanted` is the constant false, so the compiler removes the buggy code. Make a
// test build with `-Xswiftc -DPARLEY_PLANTED`.

/// A known bug that a test build can enable. The prefixes classify the bugs: E elections, L log, S snapshots,
/// R reads, A applying, D disks, C clients, LK leases and locks, W watches, M membership, F lost state, Q
/// queues, tasks and messages.
public enum PlantedBug: UInt8, CaseIterable, Sendable {
    // MARK: Elections

    /// E1: a node votes for every candidate in a term.
    case votesTwice
    /// E2: a leader votes for another candidate in its own term, regardless of its log.
    case leaderVotes
    /// E3: term and vote are separate writes, and the vote is sent after only the first.
    case voteNotAwaited
    /// E3: the vote is not written to disk.
    case voteNotWritten
    /// E4: messages from older terms are handled as if they were current.
    case heedsOldTerms
    /// E4: a term is sent to peers before it is durable.
    case tellsTermTooEarly
    /// E5: log positions are compared as vectors, not by term and then by index.
    case comparesLogsAsVectors
    /// E5: the longer log counts as more up-to-date, whatever its last term is.
    case comparesLogLengths
    /// E6: half of an even number of voters counts as a majority.
    case smallEvenQuorum
    /// E6: one voter less than a majority counts as a quorum.
    case smallQuorum
    /// E10: granting a pre-vote overwrites the vote of the current term.
    case preVoteTakesVote
    /// E12: voters in contact with the old leader reject its transferee.
    case refusesTransferredVote
    /// E14: a leader keeps proposing during a leadership transfer.
    case proposesDuringTransfer
    /// E15: a node that was restarted does not campaign.
    case restartsAsleep
    /// E16: a node votes for a candidate despite recent contact with a leader.
    case forgetsLiveLeader
    /// E17: a leader without contact with a quorum does not step down.
    case leadsWithoutQuorum

    // MARK: Members

    /// M1: a leader changes the membership before it has committed an entry in its term.
    case changesMembersEarly
    /// M2: during joint consensus, a majority of the new voters alone is a quorum.
    case newVotersDecideAlone
    /// M3: leaving joint consensus is proposed repeatedly until it is committed.
    case leavesJointAgain
    /// M4: a membership change starts before the previous one is committed.
    case changesMembersInParallel
    /// M5: a configuration stays in use after its entry is truncated.
    case keepsRemovedMembers
    /// M6: a joining node becomes a voter before it has caught up.
    case votesBeforeItHolds
    /// M7: a checkpoint records the previous checkpoint's configuration.
    case checkpointKeepsMembers
    /// M8: no learner is promoted while any voter is down.
    case waitsForAllVoters
    /// M9: a cluster restored from an old one's state also keeps its members.
    case newClusterKeepsMembers
    /// M10: a leader keeps replicating to a removed member.
    case leadsRemovedMembers
    /// M11: a starting node ignores the configuration entries in its log.
    case forgetsLoggedMembers
    /// M12: a leader changes the membership without a log entry.
    case changesMembersBesideLog
    /// M13: messages from another cluster are accepted.
    case heedsOtherClusters
    /// H1: messages of a node with another history are accepted.
    case acceptsForeignHistory
    /// H2: a restored cluster continues with the counters of the backup.
    case restoreRepeatsNumbers
    /// H3: an identity that is in a log but not applied is not compared.
    case ignoresUnappliedIdentity

    // MARK: Log

    /// L1: a duplicate append truncates the entries after it.
    case truncatesOnDuplicate
    /// L2: an entry of an older term is committed by counting replicas (figure 8 of the Raft paper).
    case commitsOldTerm
    /// L3: the term before an append's entries is not compared.
    case skipsPreviousTerm
    /// L4: an entry is committed when the leader has it.
    case commitsWithoutQuorum
    /// L5: a follower's commit index advances beyond its log.
    case commitsBeyondLog
    /// L5: a follower commits its entries when it rejects an append.
    case commitsBeyondMatch
    /// L5: a heartbeat's commit index exceeds the follower's match index.
    case heartbeatTellsAll
    /// L7: a follower's match index decreases when its responses are reordered.
    case matchGoesBack
    /// L8: a follower acknowledges entries that it has not synced.
    case acknowledgesTooEarly
    /// L8: a leader counts itself for entries that it has not synced.
    case leaderCountsUnsynced
    /// L13: entries too large for an append are omitted, and later ones take their indexes.
    case packsLargeEntriesWrongly
    /// L14: the sync of an overwritten entry counts for its replacement.
    case oldSyncCountsForNew
    /// L18: the cache keeps entries that were replaced in the log.
    case cacheKeepsReplaced

    // MARK: Snapshots

    /// S1: a checkpoint that finishes late replaces the leader's newer one.
    case lateCheckpointReplacesNewer
    /// S2: a snapshot older than the applied state is installed.
    case installsOlderSnapshot
    /// S3: a corrupt checkpoint's index is adopted with the previous checkpoint's state.
    case adoptsDamagedIndex
    /// S6: a checkpoint is named after a later position than it contains.
    case misnamesCheckpoint
    /// S13: the log is compacted when a checkpoint starts.
    case cutsBeforeCheckpoint
    /// S13: the log is compacted to the newest checkpoint, making the fallback useless.
    case cutsToNewestCheckpoint
    /// S15: the leader's snapshot is installed before it is durable.
    case installsBeforeDurable
    /// S16: a follower keeps a log that is long enough but conflicts with a snapshot.
    case keepsContradictedLog
    /// S17: a snapshot older than the commit index lowers it.
    case installLowersCommit
    /// S19: a checkpoint is renamed without syncing its directory.
    case renamesCheckpointUnsynced

    // MARK: Reads

    /// R1: a leader serves reads without confirming its leadership.
    case readsWithoutRound
    /// R2: a read joins a read index request that was sent before the read began.
    case joinsOldQuestion
    /// R3: a follower gets a read index without a round, though it and the leader are no quorum.
    case answersQuestionAlone
    /// R4: responses to the previous round count for the current one.
    case oldRoundCounts
    /// R5: a new leader serves reads before it has committed an entry of its term.
    case readsBeforeNoop
    /// R6: a read is served before its read index is applied.
    case readsBeforeApplied
    /// R7: one follower's response confirms a round.
    case oneAnswerConfirmsRound

    // MARK: Applying

    /// A1: a checkpoint's applied index is one too high.
    case appliedIndexAhead
    /// A2: after a restart the revision reverts to the last change left by compaction.
    case revisionGoesBack
    /// A3: a batch stops at the first rejected write and keeps the earlier ones.
    case stopsBatchHalfway
    /// A4: a command uses the clock of the node that applies it.
    case appliesByOwnClock
    /// A7: entries are applied and acknowledged before they are committed.
    case appliesUncommitted
    /// A7: entries are applied and acknowledged once they are durable on this node.
    case appliesDurable
    /// A9: the writes of a batch are applied in hash order.
    case appliesInHashOrder

    // MARK: Transactions

    /// A3: a transaction runs its `then` branch although a condition failed.
    case ignoresFailedConditions
    /// A3: only the first condition of a transaction is checked.
    case looksAtFirstCondition
    /// A3: a transaction's last write is lost but reported as applied.
    case losesLastStep
    /// A3: when a step of a transaction fails, the earlier steps are not rolled back.
    case refusesHalfway
    /// A3: each write of a transaction gets its own revision.
    case splitsTransaction
    /// A3: a transaction also runs its `else` branch.
    case carriesOutBothBranches
    /// A3: conditions of a nested transaction see the writes of earlier steps.
    case nestedConditionsSeeWrites
    /// A3: reads in a transaction don't see its own writes.
    case readsMissOwnWrites
    /// A3: a missing value satisfies a "not equal" condition.
    case absentValueDiffers

    // MARK: Disks

    /// D1: writes count as durable without a sync.
    case doesNotSync
    /// D1: single-sector writes, such as a term and vote, count as durable without a sync.
    case doesNotSyncHardState
    /// D2: a node does not start when its last write was torn.
    case refusesTornTail
    /// D2: a record with a torn payload is accepted.
    case acceptsTornRecord
    /// D3: corruption in the middle of the log is treated as a torn tail.
    case takesDamageForTornTail
    /// D4: a segment header records the start of the previous segment's last write as its end.
    case wrongEndOfSegment
    /// D5: a failed sync counts as successful.
    case believesFailedSync
    /// D6: a new segment is renamed without syncing the directory.
    case doesNotSyncFolder
    /// D8: a recycled segment exposes its old records.
    case resurrectsOldRecords
    /// D9: a disk error is ignored.
    case ignoresDiskErrors
    /// D12: a disk that was full counts as full forever.
    case staysShortOfSpace
    /// D16: segments are recycled without making their removal durable in order.
    case recyclesUnsynced
    /// D17: the term and vote are not carried over to a new segment or after a snapshot.
    case leavesHardStateBehind
    /// D18: checkpoint checksums are not verified.
    case checkpointUnchecked
    /// D18: message checksums are not verified.
    case messagesUnchecked

    // MARK: Forgetting

    /// F1: a node with an empty disk votes immediately.
    case emptyDiskVotes
    /// F1: a node restored from an older copy ignores peers that know of its later state.
    case olderCopyVotes
    /// F2: a rejoining node votes before its proof entry is committed.
    case rejoinsWithoutProof
    /// F2: a rejoining node votes before its log is durable.
    case rejoinsBeforeDurable
    /// F3: an abstaining node acknowledges uncommitted entries.
    case acknowledgesWithoutVote

    // MARK: Machines in trouble

    /// T1: a leader with a full disk keeps leading.
    case fullDiskLeads
    /// T1: a leader with a saturated link keeps leading.
    case thinLineLeads
    /// T2: a node that is out of memory accepts its own clients' writes.
    case writesWithoutMemory
    /// T2: a leader that is out of memory accepts forwarded writes.
    case takesForwardsWithoutMemory
    /// T2: a node that is out of space also rejects deletions.
    case refusesDeletionsWithoutRoom
    /// T3: the log's time stays ahead after a wrong clock is corrected.
    case timeStaysAhead
    /// T5: a node starts with another node's data directory.
    case takesForeignFolder
    /// T6: a write enters the history before earlier, deferred deletions.
    case writeOvertakesBacklog

    // MARK: Clients

    /// C1: a forward without a response counts as undelivered and is resent.
    case takesSilenceForLoss
    /// C1: writes sent in a term are resent when that term's first entry is applied.
    case resendsWithoutFence
    /// C1: a leader proposes writes that were meant for the leader of another term.
    case takesForwardOfOtherTerm
    /// C2: a duplicate batch of messages is processed twice.
    case takesBatchTwice
    /// C2: writes that a snapshot may include are resent.
    case resendsAfterInstall
    /// C5: a client whose write times out gets no response.
    case leavesClientsWaiting
    /// C7: a write with an unknown outcome is reported as not applied.
    case callsUnknownDefinite
    /// C3: a request retried with the same idempotency key is applied again.
    case carriesOutRepeats
    /// C3: a different request with the same key gets the first one's outcome.
    case ignoresFingerprint
    /// C3: a retry of a waiting request gets its own position in the queue.
    case repeatWaitsAgain
    /// C3: the outcome of a request that waited is not stored under its key.
    case endOfWaitForgotten
    /// S14: loading a checkpoint loses the idempotency keys of waiting requests.
    case restoreForgetsWaitingKeys
    /// C7: a request that was confirmed as cancelled is applied when it arrives.
    case cancelDoesNotStick

    // MARK: Leases and locks

    /// LK1: a renewal leaves the old timer running, which expires the lease.
    case renewalKeepsTimer
    /// LK1: after a restart or a snapshot, every timer counts as expired.
    case restartEndsTimers
    /// LK1: timers use the wall clock, which can be set.
    case timersByWallClock
    /// LK2: renewing an expired lease succeeds.
    case renewalRevives
    /// LK3: the keys of a lease remain after it expires.
    case expiryLeavesKeys
    /// LK4: a waiter whose lease has expired keeps waiting and acquires the lock.
    case grantsUnderDeadLease
    /// LK5: a fencing token repeats the last one issued.
    case tokenRepeats
    /// LK5: a writer acquires a lock that readers hold.
    case writerJoinsReaders
    /// LK5: fences are checked when a write arrives, not when it is applied.
    case checksFencesWhenAsked
    /// LK5: only the first of several fences is checked.
    case looksAtFirstFence
    /// LK5: a fence is stale only if the lock has another holder.
    case freeThingPassesFence
    /// LK5: the token comparison is reversed, so a token older than the holder's passes.
    case olderTokenPassesFence
    /// LK5: a retry is rejected by its fence before its stored outcome is looked up.
    case fencesBeforeOutcomes
    /// LK7: a timer whose firing was lost is not fired again.
    case firesOnlyOnce
    /// LK11: a node that installs a snapshot does not start its timers.
    case installForgetsTimers
    /// LK12: a reader overtakes a waiting writer.
    case readerOvertakes
    /// LK12: an abandoned request keeps its lock.
    case abandonKeepsHold
    /// LK12: a waiter gets a timeout response but stays in the queue.
    case timedOutStaysInLine
    /// LK12: a released lock is not granted to the next waiter.
    case releaseForgetsQueue
    /// LK12: a party that arrives at a barrier twice counts as two.
    case partyCountsTwice
    /// LK12: a barrier counts parties whose leases have expired.
    case deadPartyCounts
    /// LK12: waiters are not notified when a barrier breaks.
    case breakTellsNobody
    /// S14: loading a checkpoint loses waiters.
    case restoreForgetsWaiters
    /// S14: loading a checkpoint loses cancelled requests.
    case restoreForgetsCancelled

    // MARK: Queues

    /// Q1: a message is hidden for only half of its visibility timeout.
    case halvesVisibility
    /// Q1: a delivered message stays ready.
    case handsOutTwice
    /// Q2: an acknowledgement succeeds but the message remains.
    case acknowledgesNothing
    /// Q2: a previous receiver can acknowledge a message.
    case oldReceiptCounts
    /// Q3: a message that has used up its attempts is lost despite a dead-letter queue.
    case buriesNowhere

    // MARK: Tasks and logged messages

    /// Q1: a task completed in time is reassigned when its claim expires.
    case completedTaskReturns
    /// Q1: a released claim's timer keeps running and expires the next claim.
    case oldClaimEndsNew
    /// Q1: a worker's heartbeat succeeds without extending its claim.
    case heartbeatKeepsTimer
    /// Q2: a worker whose claim has expired can finish a task claimed by another.
    case oldClaimCounts
    /// Q3: a worker's tasks are not released when its lease expires.
    case deadWorkerKeepsTasks
    /// Q1: a task starts when the first of its dependencies completes.
    case startsAfterFirst
    /// Q3: taking a message also takes all earlier ones.
    case takesAllBefore
    /// Q3: when a message expires, others are expired by the wall clock.
    case endsMessagesByWallClock

    // MARK: Digests

    /// X1: a replica hashes its state at the end of the turn, not at the index of the comparison.
    case freezesAtEndOfTurn
    /// X2: a leader does not act on the result of its own comparison.
    case leaderTrustsItself

    // MARK: Groups, jobs and schedules

    /// Q1: a partition is reassigned while its old owner still works on it.
    case movesWithoutWaiting
    /// Q1: a member that released its revoked partitions in time is still evicted.
    case revocationGoesOn
    /// Q2: a member can acknowledge a generation that a later revocation superseded.
    case oldGenerationCounts
    /// Q1: a requeued part of a job is assigned but stays open.
    case partStaysOpen
    /// Q2: a later result of a part replaces the first.
    case lateResultReplaces
    /// Q1: a schedule runs for every time skipped when a clock is set forward.
    case scheduleCatchesUp

    // MARK: Watches

    /// W2: the change at which a stream falls behind is lost.
    case watchLosesWhenSlow
    /// W4: the first part of a large revision is reported as the whole revision.
    case watchSplitsRevision
    /// W6: a resumed stream starts one revision too early.
    case watchResumesEarly

    // MARK: Placement

    /// P1: a node whose catalogue is behind deletes a replica that it does not know yet.
    case deletesUnknownReplica
    /// P1: a move is confirmed before the group's Raft configuration has changed.
    case confirmsMoveEarly
    /// P2: a group that has lost all of its directories is bootstrapped again, as an empty store.
    case bootstrapsGroupAgain
    /// P3: balancing moves a replica into a zone that has one already.
    case balanceIgnoresZones
    /// P4: a difference of one replica between two nodes causes a move, which then reverses it.
    case balancesForever
    /// P5: a follower keeps the long election timeout of a quiescent group after it wakes.
    case wakeKeepsLongTimeout
}

#if PARLEY_PLANTED
    extension PlantedBug {
        /// The bug enabled in this process. Safe, because it is set once, before anything else runs.
        /// A node gets it from `PARLEY_PLANT`.
        public nonisolated(unsafe) static var planted: PlantedBug? = allCases.first { "\($0)" == plantedName }
    }

    /// Whether `bug` is enabled in this process.
    public func isPlanted(_ bug: PlantedBug) -> Bool { unsafe PlantedBug.planted == bug }
#else
    /// Always false: a production build has no planted bugs.
    @inlinable @inline(__always)
    public func isPlanted(_ bug: PlantedBug) -> Bool { false }
#endif
