import DiskSimulator
import Primitives

/// Generates the schedule of faults.
struct FaultGenerator {
    let plan: Plan
    var random: SeededRandom
    private var faults: [PlannedFault] = []
    /// The random generator for the fault family (such as partitions or power cuts) that is currently being
    /// generated.
    var familyRandom = SeededRandom(seed: 0)

    init(plan: Plan, random: SeededRandom) {
        self.plan = plan
        self.random = random
    }

    mutating func draw() -> [PlannedFault] {
        for family in FaultFamily.allCases {
            familyRandom = random.split()
            guard plan.families.contains(family) else { continue }
            let isLong = family == .snapshotPressure || family == .scenes
            let maximum = family == .oldRelease ? 1 : isLong ? 3 : plan.profile.maxFaultsPerFamily
            let count =
                family == .scenes
                ? familyRandom.number(in: 1...maximum) : familyRandom.logUniform(1...maximum)
            for _ in 0..<count { draw(family) }
        }
        // Sort by time, and break ties by the order of generation.
        let order = faults.indices.sorted { a, b in
            faults[a].at != faults[b].at ? faults[a].at < faults[b].at : a < b
        }
        return order.enumerated().map { number, index in
            var fault = faults[index]
            fault.number = number
            return fault
        }
    }

    mutating func add(_ action: FaultAction, duration: Instant.TimeAmount = .zero, at: Instant? = nil) {
        // Unless `at` is given, the fault begins at a random time in the fault injection (safety) phase.
        let latest = Int(plan.safety.nanoseconds)
        let drawn = Instant(nanoseconds: Int64(familyRandom.below(latest)))
        faults.append(PlannedFault(number: 0, at: at ?? drawn, duration: duration, action: action))
    }

    private mutating func randomDuration(from minimum: Instant.TimeAmount = .milliseconds(10))
        -> Instant.TimeAmount
    {
        familyRandom.logUniform(minimum, plan.profile.maxFaultDuration)
    }

    mutating func target() -> Target {
        let index = familyRandom.below(plan.machineCount)
        switch familyRandom.below(4) {
        case 0, 1: return .leader(otherwise: index)
        case 2: return .follower(familyRandom.number(in: 1...max(1, plan.machineCount - 1)))
        default: return .node(index)
        }
    }

    private mutating func mask() -> UInt64 {
        let count = UInt64(plan.machineCount)
        guard count > 1 else { return 1 }
        let all = count == 64 ? UInt64.max : 1 << count - 1
        while true {
            let mask = familyRandom.next() & all
            if mask != 0 && mask != all { return mask }
        }
    }

    mutating func otherThan(_ index: Int) -> Int {
        guard plan.machineCount > 1 else { return index }
        let other = familyRandom.below(plan.machineCount - 1)
        return other >= index ? other + 1 : other
    }

    private mutating func partition() -> Partition {
        let node = familyRandom.below(plan.machineCount)
        switch familyRandom.below(9) {
        case 0, 1: return .isolate(target(), sends: true, hears: true)
        case 2: return .isolate(target(), sends: familyRandom.coinFlip(), hears: false)
        case 3: return .isolate(target(), sends: true, hears: false)
        case 4: return .halves(mask(), oneWay: familyRandom.happens(300_000))
        case 5: return .bridge(node, mask() & ~(1 << UInt64(node)))
        case 6: return .pair(node, otherThan(node), oneWay: familyRandom.coinFlip())
        case 7: return .isolatePair(target(), familyRandom.number(in: 1...max(1, plan.machineCount - 1)))
        default: return plan.machineCount > 4 ? .ring : .halves(mask(), oneWay: false)
        }
    }

    private mutating func draw(_ family: FaultFamily) {
        switch family {
        case .kills: add(.kill(target()), duration: randomDuration())
        case .powerCuts: add(.powerCut(target()), duration: randomDuration())
        case .diskDeaths:
            // Some crashes happen while the first directories and files are being created.
            let isFirst = familyRandom.happens(150_000)
            let victim = isFirst ? .node(familyRandom.below(plan.machineCount)) : target()
            add(
                .crashAtOperation(
                    victim, operations: familyRandom.logUniform(1...60) - 1, power: familyRandom.coinFlip()),
                duration: randomDuration(), at: isFirst ? .zero : nil)
        case .massCrashes:
            let majority = plan.machineCount / 2 + 1
            let victim: Target =
                familyRandom.coinFlip()
                ? .all : .several(from: familyRandom.below(plan.machineCount), count: majority)
            add(
                familyRandom.coinFlip() ? .kill(victim) : .powerCut(victim),
                duration: familyRandom.logUniform(.milliseconds(10), .seconds(5))
            )
        case .pauses: add(.pause(target()), duration: randomDuration(from: .milliseconds(1)))
        case .stalls:
            add(
                familyRandom.coinFlip() ? .stallDisk(target()) : .stallLoop(target()),
                duration: randomDuration(from: .milliseconds(1)))
        case .slowDisks:
            add(
                .slowDisk(target(), factor: familyRandom.logUniform(2...2000)),
                duration: randomDuration(from: .milliseconds(100))
            )
        case .fullDisks:
            add(
                .diskFull(target(), left: familyRandom.below(2) * familyRandom.logUniform(1...65_536)),
                duration: randomDuration())
        case .diskErrors: drawDiskError()
        case .damage: drawDamage()
        case .clogs, .partitions, .flapping, .resets, .loss, .slowLinks, .clientCuts: drawNetwork(family)
        case .wallSteps:
            let amount = familyRandom.logUniform(1_000...3_600_000_000)
            // Half of the wall-clock jumps are undone after a while, as NTP would do.
            let duration = amount % 2 == 0 ? Instant.TimeAmount.milliseconds(200 + amount % 10_000) : .zero
            add(
                .stepWallClock(target(), milliseconds: familyRandom.coinFlip() ? amount : -amount),
                duration: duration)
        case .drift:
            add(
                .drift(target(), millionths: familyRandom.number(in: -50_000...50_000)),
                duration: randomDuration(from: .seconds(1)))
        case .transfers:
            let recipient: Target =
                familyRandom.happens(200_000)
                ? .follower(familyRandom.number(in: 1...3)) : .leader(otherwise: 0)
            add(
                .transfer(
                    to: familyRandom.coinFlip() ? familyRandom.below(plan.machineCount) : nil,
                    asking: recipient))
        case .snapshotPressure: drawLongOutage()
        case .scenes: drawScenario()
        case .thinLines:
            add(
                .lowBandwidth(
                    familyRandom.happens(200_000) ? .all : target(),
                    rate: familyRandom.logUniform(2_000...100_000)),
                duration: randomDuration(from: .milliseconds(500)))
        case .littleMemory:
            add(
                .lowMemory(
                    familyRandom.coinFlip() ? .all : target(),
                    left: familyRandom.below(2) * familyRandom.logUniform(1...4_096)),
                duration: randomDuration(from: .milliseconds(100)))
        case .swappedDisks:
            let node = familyRandom.below(plan.machineCount)
            add(.swapDisks(node, otherThan(node)), duration: randomDuration())
        case .oldRelease: drawOldRelease()
        case .duplicates, .reordering, .corruption, .smallLimits: break
        }
    }

    private mutating func drawNetwork(_ family: FaultFamily) {
        let node = familyRandom.below(plan.machineCount)
        switch family {
        case .clogs:
            add(
                .clog(from: node, to: otherThan(node)),
                duration: familyRandom.logUniform(.milliseconds(10), .seconds(5)))
        case .partitions: add(.partition(partition()), duration: randomDuration(from: .milliseconds(100)))
        case .flapping:
            add(
                .flapping(partition(), period: familyRandom.logUniform(.milliseconds(50), .seconds(5))),
                duration: randomDuration(from: .milliseconds(500)))
        case .resets: add(.reset(node, otherThan(node)))
        case .loss:
            add(
                .loss(perMillion: familyRandom.logUniform(10_000...500_000)),
                duration: randomDuration(from: .milliseconds(100)))
        case .slowLinks:
            add(
                .delay(familyRandom.logUniform(.milliseconds(1), .milliseconds(500))),
                duration: randomDuration(from: .milliseconds(100)))
        default: add(.partitionClients(target()), duration: randomDuration(from: .milliseconds(100)))
        }
    }

    /// Stops or isolates a node for so long that the leader compacts the log entries that the node needs.
    private mutating func drawLongOutage() {
        let node = familyRandom.below(plan.machineCount)
        let outage: FaultAction =
            switch familyRandom.below(4) {
            case 0: .partition(.isolate(.node(node), sends: true, hears: true))
            case 1: .pause(.node(node))
            case 2: .powerCut(.node(node))
            default: .kill(.node(node))
            }
        let (from, upTo) = (
            plan.profile.maxFaultDuration.nanoseconds / 4, plan.profile.maxFaultDuration.nanoseconds
        )
        let span = familyRandom.duration(
            Instant.TimeAmount(nanoseconds: from), Instant.TimeAmount(nanoseconds: upTo))
        // Bring the node back before fault injection ends, so that it has to catch up while other faults are
        // active.
        let latest = max(1, Int(plan.safety.nanoseconds - span.nanoseconds))
        let at = Instant(nanoseconds: Int64(familyRandom.below(latest)))
        add(outage, duration: span, at: at)
        guard plan.profile == .std, familyRandom.coinFlip() else { return }
        add(
            .loadSpike(factor: familyRandom.logUniform(4...40), impatient: false, nil), duration: .seconds(3),
            at: at)
    }

    /// Holds the cluster at the previous level. Half of the upgrades happen among other faults.
    private mutating func drawOldRelease() {
        let previous: FormatLevel = FormatLevel(FormatLevel.newest.rawValue - 1)
        let duration: Instant.TimeAmount =
            familyRandom.coinFlip() ? plan.safety : familyRandom.duration(.seconds(1), plan.safety)
        add(.oldRelease(previous), duration: duration, at: .zero)
    }

    private mutating func drawDiskError() {
        let kinds: [DiskFault] = [
            .syncErrorKept, .syncErrorKept, .syncErrorReverted, .syncNoSpace, .folderSyncError, .writeError,
            .noSpace, .noSpace, .readError, .nameError,
        ]
        add(
            .diskError(target(), familyRandom.pick(kinds), skipping: familyRandom.logUniform(1...20) - 1),
            duration: randomDuration(from: .milliseconds(10)))
    }

    private mutating func drawDamage() {
        guard !plan.damageableNodes.isEmpty else { return }
        let kinds: [FaultAction.Damage] = [
            .rotLog, .rotLogTail, .eraseLogTail, .cutLog, .loseLogFile, .rotCheckpoint, .rotNewestCheckpoint,
            .misdirectedWrite, .lostWrite, .unreadableCheckpoint, .flippedRead,
        ]
        let node = Target.node(familyRandom.pick(plan.damageableNodes))
        switch familyRandom.below(10) {
        case 0: return add(.loseDisk(node), duration: randomDuration(from: .milliseconds(1)))
        case 1, 2: return add(.restoreOldDisk(node), duration: randomDuration(from: .milliseconds(1)))
        default: break
        }
        add(.damage(.node(familyRandom.pick(plan.damageableNodes)), familyRandom.pick(kinds)))
    }
}
