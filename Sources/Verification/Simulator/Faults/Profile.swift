import Primitives

/// The size of a simulated cluster, the length of the run and the faults that can occur.
public enum Profile: String, CaseIterable, Sendable {
    /// Three nodes for 15 virtual seconds; crashes only.
    case lite
    /// Five nodes for about 60 virtual seconds; all faults.
    case std
    /// Like `std`, with membership changes, often just before a fault.
    case members
    /// Three or five nodes for about 30 virtual seconds; the faults of `std`, plus low bandwidth, low memory,
    /// swapped disks and old releases. Half of the runs end with a ``MachineFault``.
    case scarce
    /// Fifty voters for 30 virtual seconds; all faults.
    case wide
    /// Five nodes for 24 virtual hours; few faults.
    case long

    /// The default number of nodes.
    public var nodeCount: Int {
        switch self {
        case .lite: 3
        case .std, .members, .scarce, .long: 5
        case .wide: 50
        }
    }

    /// The duration of the fault injection (safety) phase.
    var safety: Instant.TimeAmount {
        switch self {
        case .lite: .seconds(12)
        case .std, .members: .seconds(48)
        case .scarce, .wide: .seconds(20)
        case .long: .seconds(86_000)
        }
    }

    /// The range of the total number of client operations that a run would perform in its fault injection
    /// phase if no fault slowed it down.
    var operations: ClosedRange<Int> {
        switch self {
        case .lite: 60...200
        case .std, .members, .scarce: 150...800
        case .wide: 60...200
        case .long: 5_000...20_000
        }
    }

    var maxFaultsPerFamily: Int {
        switch self {
        case .lite: 8
        case .scarce: 5
        case .std, .members, .wide: 12
        case .long: 40
        }
    }

    /// The maximum duration of a crash, pause or partition.
    var maxFaultDuration: Instant.TimeAmount {
        switch self {
        case .lite: .seconds(5)
        case .std, .members, .long: .seconds(20)
        case .scarce, .wide: .seconds(8)
        }
    }
}

/// A family of faults that each run randomly enables or disables (swarm testing: Groce et al., ISSTA 2012).
public enum FaultFamily: String, CaseIterable, Sendable {
    /// Links are slow, and some messages are much slower still.
    case slowLinks
    /// Messages and connections are lost.
    case loss
    /// Requests arrive twice.
    case duplicates
    /// Requests are reordered.
    case reordering
    /// Bytes are corrupted in transit.
    case corruption
    /// Links hold back messages and then deliver them all at once.
    case clogs
    /// Groups of nodes are cut off from each other.
    case partitions
    /// Partitions that come and go quickly.
    case flapping
    /// Connections break.
    case resets
    /// Processes are killed.
    case kills
    /// The power fails.
    case powerCuts
    /// Processes crash during a disk operation.
    case diskDeaths
    /// Many processes crash at the same time.
    case massCrashes
    /// Processes are paused.
    case pauses
    /// One thread of a process stalls.
    case stalls
    /// Disks are slow.
    case slowDisks
    /// Disks are full.
    case fullDisks
    /// Disk operations fail.
    case diskErrors
    /// Durable data is damaged.
    case damage
    /// Wall clocks jump.
    case wallSteps
    /// Clocks run at different rates.
    case drift
    /// The operator transfers leadership.
    case transfers
    /// Checkpoints are frequent, and followers that lag need snapshots.
    case snapshotPressure
    /// The nodes' limits are small.
    case smallLimits
    /// Clients can't reach some nodes.
    case clientCuts
    /// Several faults occur in a sequence that is known to expose bugs.
    case scenes
    /// Links have low bandwidth.
    case thinLines
    /// Memory runs out.
    case littleMemory
    /// Machines get each other's disks.
    case swappedDisks
    /// A member runs the previous release.
    case oldRelease

    /// Whether only the `scarce` profile uses this family.
    var isScarce: Bool { [.thinLines, .littleMemory, .swappedDisks, .oldRelease].contains(self) }

    /// Returns the families that a profile can use.
    static func all(in profile: Profile) -> [FaultFamily] {
        profile == .lite ? [.kills, .powerCuts, .diskDeaths, .massCrashes] : allCases
    }
}
