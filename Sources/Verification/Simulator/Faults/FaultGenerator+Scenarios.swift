// Scenarios: sequences of faults with the order and timing that exposed known bugs in other systems.
// Independently drawn faults would rarely coincide like this. Each step is a separate fault in the plan, so
// it can be removed.

import Primitives

extension FaultGenerator {
    mutating func drawScenario() {
        guard plan.machineCount > 2 else { return }
        switch familyRandom.below(16) {
        case 0, 1: drawMinorityLeader()
        case 2, 3, 4, 5, 6: drawLaggingFollower()
        case 7, 8: drawDivergentLogs()
        case 9: drawLateDivergentLogs()
        case 10, 11:
            if plan.damageableNodes.isEmpty {
                drawPowerCuts()
            } else if familyRandom.coinFlip() {
                drawDamageAndStart()
            } else {
                drawDataLoss()
            }
        case 12: drawTransfer()
        case 13: drawLeadershipRoundTrip()
        case 14: drawDuplicateVoteRequest()
        default: drawPartialPartition()
        }
    }

    /// Returns a random time that leaves at least `rest` until the end of the fault injection phase.
    private mutating func moment(leaving rest: Instant.TimeAmount) -> Instant {
        let latest = plan.safety.nanoseconds - rest.nanoseconds
        return Instant(nanoseconds: Int64(familyRandom.below(max(1, Int(latest)))))
    }

    private mutating func span(_ minimum: Int, _ maximum: Int) -> Instant.TimeAmount {
        familyRandom.logUniform(.milliseconds(minimum), .milliseconds(maximum))
    }

    private mutating func addLoadSpike(
        at moment: Instant, duration: Instant.TimeAmount, impatient: Bool = false, of target: Target? = nil
    ) {
        let factor = familyRandom.logUniform(target == nil ? 6...60 : 20...60)
        add(.loadSpike(factor: factor, impatient: impatient, target), duration: duration, at: moment)
    }

    private mutating func follower() -> Int { familyRandom.number(in: 1...(plan.machineCount - 1)) }

    /// Partitions the leader and one follower from the majority, to check that these two don't serve stale
    /// reads. The follower's disk may also be slowed, so that its log entries get truncated before they are
    /// durable.
    private mutating func drawMinorityLeader() {
        let (offset, duration, at) = (follower(), span(800, 3000), moment(leaving: .seconds(5)))
        addLoadSpike(at: at, duration: duration + .milliseconds(500), impatient: familyRandom.coinFlip())
        let cut = at + familyRandom.duration(.zero, .milliseconds(300))
        if familyRandom.coinFlip() {
            add(
                .slowDisk(.follower(offset), factor: familyRandom.logUniform(300...4000)),
                duration: duration + .seconds(2),
                at: cut)
        }
        add(
            .partition(.isolatePair(.leader(otherwise: 0), offset)), duration: duration,
            at: cut + .milliseconds(1))
    }

    /// Takes a node down or isolates it during heavy writes, so that it needs a snapshot when it returns.
    /// Then injects further faults.
    private mutating func drawLaggingFollower() {
        let node = familyRandom.below(plan.machineCount)
        let (duration, at) = (span(1200, 8000), moment(leaving: .seconds(12)))
        let returnsAt = at + duration
        addLoadSpike(
            at: at, duration: familyRandom.coinFlip() ? duration : duration + .seconds(1),
            impatient: familyRandom.happens(200_000))
        if familyRandom.happens(350_000) {
            add(
                .slowDisk(.node(node), factor: familyRandom.logUniform(20...1000)),
                duration: duration + .seconds(3), at: at)
        }
        let outage: FaultAction =
            switch familyRandom.below(7) {
            case 0: .pause(.node(node))
            case 1: .powerCut(.node(node))
            case 2: .kill(.node(node))
            // The node receives but cannot respond, so the leader compacts its log without knowing the node's
            // match index.
            case 3: .partition(.isolate(.node(node), sends: true, hears: false))
            default: .partition(.isolate(.node(node), sends: true, hears: true))
            }
        add(outage, duration: duration, at: at)
        if familyRandom.happens(400_000) {
            // Slow down the snapshot fetch.
            add(.delay(span(5, 60)), duration: .seconds(3), at: returnsAt)
        }
        for _ in 0..<familyRandom.number(in: 0...2) { drawReturn(of: node, at: returnsAt + span(1, 1500)) }
    }

    /// Adds a fault shortly after a node has come back from an outage.
    private mutating func drawReturn(of node: Int, at moment: Instant) {
        switch familyRandom.below(9) {
        case 0, 1:
            add(
                .crashAtOperation(
                    .node(node), operations: familyRandom.logUniform(1...40) - 1,
                    power: familyRandom.coinFlip()),
                duration: span(10, 1000), at: moment)
        case 2: add(.powerCut(.node(node)), duration: span(10, 1000), at: moment)
        case 3, 4: add(.transfer(to: nil, asking: .leader(otherwise: 0)), at: moment)
        case 5: add(.kill(.leader(otherwise: 0)), duration: span(50, 2000), at: moment)
        case 6:
            add(
                .partition(.isolate(.leader(otherwise: 0), sends: true, hears: true)),
                duration: span(500, 3000), at: moment)
        case 7: add(.clog(from: otherThan(node), to: node), duration: span(50, 2000), at: moment)
        default:
            add(
                .partition(.isolate(.node(node), sends: true, hears: true)), duration: span(200, 4000),
                at: moment)
        }
    }

    /// Isolates the leader, which fills its log with entries that will never commit while the others move on.
    private mutating func drawDivergentLogs() {
        let at = moment(leaving: .seconds(6))
        let (first, second) = (span(600, 1300), span(200, 2000))
        let duration = first + second
        addLoadSpike(at: at, duration: first, impatient: true, of: .leader(otherwise: 0))
        addLoadSpike(at: at + first, duration: second + .milliseconds(300))
        add(
            .partition(.isolate(.leader(otherwise: 0), sends: true, hears: true)), duration: duration,
            at: at + .milliseconds(20))
        guard familyRandom.coinFlip() else { return }
        let victims: Target =
            familyRandom.coinFlip()
            ? .all : .several(from: familyRandom.below(plan.machineCount), count: plan.machineCount / 2 + 1)
        add(.kill(victims), duration: span(10, 300), at: at + duration + span(1, 300))
    }

    /// Creates divergent logs just before fault injection ends, then restarts all nodes. Possibly only a bare
    /// majority comes back. It must elect a leader although one node has the longest log and another has a
    /// later term.
    private mutating func drawLateDivergentLogs() {
        let duration = span(600, 1600)
        let at = Instant(nanoseconds: plan.safety.nanoseconds - duration.nanoseconds)
        addLoadSpike(at: at, duration: duration, impatient: true, of: .leader(otherwise: 0))
        add(
            .partition(.isolate(.leader(otherwise: 0), sends: true, hears: true)), duration: duration,
            at: at + .milliseconds(50))
        add(
            .kill(.all), duration: .milliseconds(1),
            at: Instant(nanoseconds: plan.safety.nanoseconds - span(1, 300).nanoseconds))
    }

    /// Damages durable data, and restarts the node soon afterwards.
    private mutating func drawDamageAndStart() {
        let node = Target.node(familyRandom.pick(plan.damageableNodes))
        let at = moment(leaving: .seconds(4))
        addLoadSpike(at: at, duration: .seconds(1))
        let kinds: [FaultAction.Damage] = [
            .rotNewestCheckpoint, .rotNewestCheckpoint, .rotCheckpoint, .rotLog, .rotLog, .rotLog,
            .lostWrite, .lostWrite, .misdirectedWrite,
        ]
        let kind = familyRandom.pick(kinds)
        add(.damage(node, kind), at: at + .milliseconds(900))
        let crashAt = at + .milliseconds(900) + span(1, kind.isSilent ? 60 : 500)
        add(familyRandom.coinFlip() ? .kill(node) : .powerCut(node), duration: span(10, 1000), at: crashAt)
    }

    /// Loses, damages or rolls back one node's disk while a second node is lagging. Then kills the leader,
    /// which has all entries. The two nodes that lack committed entries must not carry on as if those entries
    /// never existed.
    private mutating func drawDataLoss() {
        let node = familyRandom.pick(plan.damageableNodes)
        let (at, duration) = (moment(leaving: .seconds(8)), span(500, 3000))
        addLoadSpike(at: at, duration: duration)
        add(
            .partition(.isolate(.node(otherThan(node)), sends: true, hears: true)), duration: duration,
            at: at + .milliseconds(1))
        switch familyRandom.below(4) {
        case 0: add(.loseDisk(.node(node)), duration: span(1, 50), at: at + duration)
        case 1, 2:
            let kinds: [FaultAction.Damage] = [.rotLogTail, .eraseLogTail, .cutLog, .loseLogFile]
            add(.damage(.node(node), familyRandom.pick(kinds)), at: at + duration)
        default:
            add(
                .restoreOldDisk(.node(node)), duration: duration - .milliseconds(2), at: at + .milliseconds(2)
            )
        }
        add(
            .kill(.leader(otherwise: 0)), duration: span(300, 5000),
            at: at + duration + familyRandom.duration(.zero, .milliseconds(300)))
    }

    /// Cuts the power repeatedly while the log grows and is compacted.
    private mutating func drawPowerCuts() {
        let at = moment(leaving: .seconds(5))
        addLoadSpike(at: at, duration: .seconds(3))
        let node = target()
        for _ in 0..<familyRandom.number(in: 1...4) {
            let moment = at + familyRandom.duration(.milliseconds(200), .seconds(3))
            if familyRandom.coinFlip() {
                add(.powerCut(node), duration: span(10, 400), at: moment)
            } else {
                add(
                    .crashAtOperation(node, operations: familyRandom.logUniform(1...60) - 1, power: true),
                    duration: span(10, 400), at: moment)
            }
        }
    }

    /// Transfers leadership to a node that cannot take over immediately.
    private mutating func drawTransfer() {
        let (node, at, duration) = (
            familyRandom.below(plan.machineCount), moment(leaving: .seconds(4)), span(300, 2000)
        )
        addLoadSpike(at: at, duration: duration + .milliseconds(200))
        let fault: FaultAction =
            switch familyRandom.below(5) {
            case 0: .pause(.node(node))
            case 4: .kill(.node(node))
            case 1: .stallDisk(.node(node))
            case 2: .slowDisk(.node(node), factor: familyRandom.logUniform(50...2000))
            default: .partition(.isolate(.node(node), sends: true, hears: true))
            }
        let requestedAt = at + span(1, 300)
        add(.transfer(to: node, asking: .leader(otherwise: 0)), at: requestedAt)
        add(fault, duration: duration, at: familyRandom.happens(300_000) ? requestedAt + span(1, 50) : at)
    }

    /// Transfers leadership away and back while earlier messages are still in flight.
    private mutating func drawLeadershipRoundTrip() {
        let at = moment(leaving: .seconds(6))
        let first = familyRandom.below(plan.machineCount)
        let (second, from) = (otherThan(first), otherThan(first))
        addLoadSpike(at: at, duration: .seconds(3))
        add(.transfer(to: first, asking: .leader(otherwise: first)), at: at)
        let clogged = at + span(150, 400)
        add(.clog(from: from, to: first), duration: span(300, 2000), at: clogged)
        let away = clogged + span(20, 300)
        add(.transfer(to: second, asking: .leader(otherwise: first)), at: away)
        add(.transfer(to: first, asking: .leader(otherwise: second)), at: away + span(50, 600))
    }

    /// Delivers a duplicate vote request to a node that has restarted since the first one.
    private mutating func drawDuplicateVoteRequest() {
        let (at, after) = (moment(leaving: .seconds(4)), span(30, 800))
        add(.duplicateRequests(after: after), duration: .milliseconds(200), at: at)
        add(.transfer(to: nil, asking: .leader(otherwise: 0)), at: at + .milliseconds(10))
        let crashAt = at + .milliseconds(10) + span(2, 60)
        add(.kill(.follower(follower())), duration: .milliseconds(1), at: crashAt)
        if familyRandom.coinFlip() {
            add(.powerCut(.follower(follower())), duration: .milliseconds(1), at: crashAt)
        }
    }

    /// Cuts the link between the leader and one follower for a long time, while all others reach both.
    private mutating func drawPartialPartition() {
        let at = moment(leaving: .seconds(12))
        let first = familyRandom.below(plan.machineCount)
        add(.transfer(to: first, asking: .leader(otherwise: first)), at: at)
        add(
            .partition(.pair(first, otherThan(first), oneWay: familyRandom.coinFlip())),
            duration: span(2000, 10_000),
            at: at + span(200, 600))
    }
}
