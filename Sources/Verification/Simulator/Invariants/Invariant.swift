// Invariant checking. Each simulation step is converted to events once, and each invariant is a class that
// subscribes to the events that it needs. This keeps invariants short, lets tests violate them with synthetic
// events, and costs about a microsecond per step in total.

/// A subscriber to simulation events.
protocol SimulationEventListener: AnyObject {
    /// The kinds of event to deliver.
    var eventKinds: SimulationEventKinds { get }
    /// Handles an event. The observations already reflect all earlier events.
    func handle(_ event: SimulationEvent, _ observations: ClusterObservations) throws(Violation)
}

/// A property that must always hold, whatever faults occur.
protocol Invariant: SimulationEventListener {
    /// A short, stable identifier, used to match reports and minimized runs.
    static var name: String { get }
    /// A one-sentence statement of the invariant.
    static var summary: String { get }
}

extension Invariant {
    /// Throws a violation unless `holds` is true.
    func require(_ holds: Bool, _ details: @autoclosure () -> String) throws(Violation) {
        if !holds { throw violation(details()) }
    }

    /// Creates a violation of this invariant.
    func violation(_ details: String) -> Violation { Violation(invariant: Self.name, details: details) }
}

/// Returns one instance of every invariant class.
///
/// Some invariant numbers have no class. I36 covers leader leases, which Parley does not have. I39 to I41
/// (leases) are part of I42. The simulation itself checks I63 and the liveness properties V1 to V4, V6, V8
/// and V9.
func allInvariants(seed: UInt64) -> [any Invariant] {
    [
        ElectionSafety(), MonotonicTerms(), OneVotePerTerm(), ElectionRestriction(), LeadersDontVote(),
        PreVotesChangeNothing(), ElectedByVoters(), StoppedNodesAreSilent(),
        LogMatching(), LeadersOnlyAppend(), CommittedInOwnTerm(), CommittedIsDurable(),
        LeaderCompleteness(), CommittedNeverTruncated(), MatchIndexIsAccurate(), LogsAreContiguous(),
        DurableBeforeAcknowledged(seed: seed), DurableBeforeSent(),
        StateMachineSafety(), EqualStates(), AppliedIsCommitted(), RevisionsAreConsecutive(), AllOrNothing(),
        ExactlyOnce(), ApplyingIsDeterministic(), CheckpointsAreComplete(),
        SnapshotsAreReplays(), InstallsOnlyAdvance(), CompactionIsCovered(),
        QuorumsIntersect(), OneChangeAtATime(), LatestConfiguration(), RemovalIsPermanent(),
        PromotionAfterCatchUp(),
        RestoreResetsMembership(),
        TransferBlocksWrites(), LeadersCheckQuorum(),
        FreshReads(), ReadIndexInOwnTerm(), ReadsMatchRevision(), ResponsesMatchLog(),
        RejectedWritesNeverCommit(),
        NothingDurableIsLost(seed: seed), FailedSyncsAreFinal(), FullDisksRejectWrites(), BoundedQueues(),
        NoEarlyExpiry(), TimersFire(), LocksMatchModel(), FencesHold(), QueueDelivery(),
        IdempotencyHolds(),
        CancelledIsNeverApplied(), BarriersMatchModel(),
        TasksMatchModel(), NoEarlyWorkExpiry(), MessagesInOneOrder(),
        PartitionsHaveOneWorker(), JobsMatchModel(), SchedulesKeepTime(), HoldersStopInTime(),
        LogTimeRecovers(), AbstainAfterStateLoss(),
        WatchesDeliverAll(seed: seed), HealthyReplicasServe(), OutagesGrantGrace(),
        LeaderChangesExtendNothing(),
    ]
}

/// The names and descriptions of all checked invariants, in order.
public var standardInvariants: [(name: String, promise: String)] {
    allInvariants(seed: 0).map { (type(of: $0).name, type(of: $0).summary) }
}
