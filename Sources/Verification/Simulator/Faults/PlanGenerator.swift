import Consensus
import Primitives

/// Generates a run's ``Plan`` (faults, clients and limits). Each part of the plan and each fault family has
/// its own random generator, so that changing how one is generated does not affect the others.
struct PlanGenerator {
    var swarm: SeededRandom
    var network: SeededRandom
    var machines: SeededRandom
    var clients: SeededRandom
    var faults: SeededRandom
    var knobs: SeededRandom
    var coordination: SeededRandom

    mutating func fill(_ plan: inout Plan) {
        let possible = FaultFamily.all(in: plan.profile)
        // A few runs have no faults at all.
        let isFaultFree = swarm.happens(10_000)
        let drawn = FaultFamily.allCases.filter { !$0.isScarce || plan.profile == .scarce }.map { family in
            let often = family == .scenes || family == .snapshotPressure
            return (family: family, isOn: swarm.happens(often ? 700_000 : 500_000) && !isFaultFree)
        }
        plan.families = drawn.filter { $0.isOn && possible.contains($0.family) }.map(\.family)
        if plan.profile == .scarce, swarm.coinFlip() { fillMachineFault(&plan) }
        fillMachines(&plan)
        fillNetwork(&plan)
        fillClients(&plan)
        fillCoordination(&plan)
        plan.knobs.draw(
            using: &knobs, pressure: plan.families.contains(.snapshotPressure),
            everything: plan.families.contains(.smallLimits))
        fillHealthyNodes(&plan)
        var schedule = FaultGenerator(plan: plan, random: faults)
        plan.faults = schedule.draw()
    }

    private mutating func fillMachineFault(_ plan: inout Plan) {
        plan.machineFault = MachineFault(
            kind: swarm.pick(MachineFault.Kind.allCases), affectsLeader: swarm.happens(750_000))
        // Keep the production limits in runs that end with a machine fault, because the timing guarantees
        // checked there do not hold with shrunken limits.
        plan.families.removeAll { $0 == .smallLimits || $0 == .snapshotPressure }
        // Shorten the cooldown between automatic leadership transfers, so that a transfer during the earlier
        // faults does not block the next one. This is the only limit that differs from production.
        plan.knobs.raft.saturationCooldown = .seconds(2)
    }

    private mutating func fillMachines(_ plan: inout Plan) {
        // In some runs, some nodes write checkpoints as rarely as in production, so that the logs begin at
        // different indexes.
        let lazy = machines.happens(400_000) ? 500_000 : 0
        for _ in 0..<plan.machineCount {
            var machine = MachinePlan()
            machine.turn = machines.duration(.microseconds(5), .microseconds(40))
            machine.event = machines.duration(.microseconds(1), .microseconds(10))
            machine.sync = machines.logUniform(.microseconds(80), .milliseconds(4))
            machine.start = machines.logUniform(.milliseconds(2), .milliseconds(200))
            let (offset, drift) = (
                machines.number(in: -50...50),
                machines.logUniform(1...50_000) * (machines.coinFlip() ? 1 : -1)
            )
            machine.wallOffset = offset
            if plan.families.contains(.drift) { machine.drift = drift }
            machine.checkpointsRarely = plan.families.contains(.snapshotPressure) && machines.happens(lazy)
            plan.machines.append(machine)
        }
    }

    private mutating func fillNetwork(_ plan: inout Plan) {
        var links = NetworkPlan()
        let families = plan.families
        let (minDelay, mean) = (
            network.logUniform(.microseconds(20), .milliseconds(30)),
            network.logUniform(.microseconds(20), .milliseconds(100))
        )
        let rates = (
            tail: network.logUniform(100...20_000), loss: network.logUniform(100...200_000),
            breaks: network.logUniform(100...50_000), duplicates: network.logUniform(100...300_000),
            corruption: network.logUniform(10...1_000), fetches: network.logUniform(1_000...500_000)
        )
        if families.contains(.slowLinks) {
            (links.minDelay, links.meanExtraDelay, links.heavyTail) = (minDelay, mean, rates.tail)
        }
        if families.contains(.loss) {
            (links.loss, links.breaks, links.fetchFailures) = (rates.loss, rates.breaks, rates.fetches)
        }
        if families.contains(.duplicates) { links.duplicates = rates.duplicates }
        if families.contains(.corruption) { links.corruption = rates.corruption }
        links.reorders = families.contains(.reordering)
        plan.network = links
    }

    private mutating func fillClients(_ plan: inout Plan) {
        let wide = plan.profile == .long ? 3...8 : clients.happens(100_000) ? 8...20 : 2...8
        let count = clients.number(in: wide)
        let operations = clients.logUniform(plan.profile.operations)
        let think = Instant.TimeAmount(
            nanoseconds: plan.profile.safety.nanoseconds / Int64(operations) * Int64(count))
        plan.keys.plain = clients.logUniform(1...12)
        plan.keys.counters = clients.number(in: 0...2)
        for number in 0..<count {
            var client = ClientPlan()
            client.number = number
            let (isPinned, home) = (clients.happens(600_000), clients.below(plan.nodeCount))
            client.home = isPinned ? home : nil
            client.failsOver = clients.happens(700_000)
            client.thinkTime = Instant.TimeAmount(
                nanoseconds: think.nanoseconds * Int64(clients.number(in: 50...150)) / 100)
            client.timeout = clients.logUniform(.milliseconds(200), .seconds(5))
            client.gracePeriod =
                clients.happens(200_000)
                ? Instant.TimeAmount(nanoseconds: -client.timeout.nanoseconds / 2) : .milliseconds(200)
            client.readPercent = clients.number(in: 10...80)
            client.stalePercent = clients.coinFlip() ? clients.number(in: 0...60) : 0
            client.unforwardedPercent = clients.coinFlip() ? clients.number(in: 0...50) : 0
            client.prefersLeader = clients.happens(250_000)
            plan.clients.append(client)
        }
    }

    /// Chooses the nodes whose disks may be damaged, and the nodes whose faults are cleared when fault
    /// injection ends.
    private mutating func fillHealthyNodes(_ plan: inout Plan) {
        let order = shuffled(plan.nodeCount)
        let minority = (plan.nodeCount - 1) / 2
        let (damageableCount, healsAll, unhealedCount) = (
            swarm.number(in: 0...max(0, minority)), swarm.coinFlip() || plan.machineFault != nil,
            // Half of the time, heal only a bare majority, which is the hardest case for liveness.
            swarm.coinFlip() ? max(0, minority) : swarm.number(in: 0...max(0, minority))
        )
        (plan.endsWithTransfer, plan.endsWithLinkCut) = (swarm.coinFlip(), swarm.coinFlip())
        if plan.machineFault != nil { (plan.endsWithTransfer, plan.endsWithLinkCut) = (false, false) }
        if plan.families.contains(.damage) {
            plan.damageableNodes = order.prefix(max(1, damageableCount)).sorted()
        }
        if minority == 0 { plan.damageableNodes = [] }
        // When some nodes stay faulty, choose those with damageable disks first, because they may be
        // permanently lost anyway.
        plan.healthyNodes = healsAll ? Array(0..<plan.nodeCount) : order.dropFirst(unhealedCount).sorted()
        for newcomer in plan.nodeCount..<plan.machineCount {
            if healsAll || swarm.coinFlip() { plan.healthyNodes.append(newcomer) }
            if plan.families.contains(.damage), swarm.happens(300_000) {
                plan.damageableNodes.append(newcomer)
            }
        }
    }

    private mutating func shuffled(_ count: Int) -> [Int] {
        var order = Array(0..<count)
        for index in stride(from: count - 1, to: 0, by: -1) { order.swapAt(index, swarm.below(index + 1)) }
        return order
    }
}
