// Begins and ends planned faults.

import Consensus
import DiskSimulator
import Primitives
import Replication
import WAL

/// A fault in progress, with the nodes and links that it affects.
struct ActiveFault {
    var nodes: [Int]
    var cuts: [Int] = []
    /// Whether a flapping partition is currently cutting its links.
    var isCutting = false
}

extension Simulation {
    /// The leader of the latest term.
    var leader: SimulatedNode? {
        var found: SimulatedNode?
        var best = Term.zero
        for node in nodes where node.isAlive {
            guard let raft = node.core?.replica.raft, raft.role == .leader, raft.term > best else { continue }
            (found, best) = (node, raft.term)
        }
        return found
    }

    private func resolve(_ target: Target) -> [Int] {
        switch target {
        case .node(let index): [index % nodes.count]
        case .leader(let otherwise): [leader?.index ?? otherwise % nodes.count]
        case .follower(let offset): [follower(offset)]
        case .all: Array(nodes.indices)
        case .several(let from, let count): (0..<count).map { (from + $0) % nodes.count }.sorted()
        }
    }

    private func follower(_ offset: Int) -> Int {
        let leader = leader?.index ?? 0
        guard changesMembers else { return (leader + offset) % nodes.count }
        let others = nodes.filter { $0.exists && $0.index != leader }
        return others.isEmpty ? leader : others[(leader + offset) % others.count].index
    }

    private func target(of action: FaultAction) -> Target? {
        switch action {
        case .kill(let target), .powerCut(let target), .crashAtOperation(let target, _, _),
            .pause(let target),
            .stallDisk(let target), .stallLoop(let target), .slowDisk(let target, _),
            .diskFull(let target, _),
            .diskError(let target, _, _), .damage(let target, _), .stepWallClock(let target, _),
            .drift(let target, _), .partitionClients(let target), .transfer(_, let target),
            .loseDisk(let target), .restoreOldDisk(let target), .partition(.isolate(let target, _, _)),
            .partition(.isolatePair(let target, _)), .lowBandwidth(let target, _), .lowMemory(let target, _),
            .flapping(.isolate(let target, _, _), _), .flapping(.isolatePair(let target, _), _):
            target
        case .loadSpike(_, _, let target): target
        case .partition, .flapping, .clog, .reset, .loss, .delay, .duplicateRequests, .swapDisks,
            .oldRelease:
            nil
        }
    }

    func beginFault(_ faultIndex: Int) {
        guard phase == .safety else { return }
        let fault = plan.faults[faultIndex]
        var active = ActiveFault(nodes: target(of: fault.action).map(resolve) ?? [])
        hash.add(faultIndex << 16 ^ (active.nodes.first ?? 0))
        statistics.count(fault.action.kind)
        emit(.fault(index: faultIndex, begins: true))
        switch fault.action {
        case .partition(let partition):
            active.cuts = links(of: partition, active.nodes)
            cut(active.cuts, by: 1)
        case .flapping(let partition, let period):
            active.cuts = links(of: partition, active.nodes)
            cut(active.cuts, by: 1)
            active.isCutting = true
            queue.add(.flap(Int32(faultIndex)), at: time + period.nanoseconds)
        case .clog(let from, let to):
            active.cuts = [network.linkIndex(from, to)]
            network.links[network.linkIndex(from, to)].clogs += 1
        case .reset(let a, let b): reset(a, b)
        case .swapDisks(let a, let b):
            for index in [a, b] { crash(nodes[index], .power, for: fault.duration) }
            start(nodes[a], withDiskOf: nodes[b])
            start(nodes[b], withDiskOf: nodes[a])
        case .oldRelease(let level): commonLevel = level
        case .loss(let rate): network.extraLoss += rate
        case .delay(let span): network.extraDelay = network.extraDelay + span
        case .duplicateRequests(let span): network.duplicateDelays.append(span)
        case .loadSpike(let factor, let impatient, _):
            begin(loadSpike: LoadSpike(factor: factor, isImpatient: impatient, node: active.nodes.first))
        case .transfer(let target, _):
            for index in active.nodes { transfer(to: target, asking: nodes[index]) }
        default:
            for index in active.nodes { begin(fault, on: nodes[index]) }
        }
        activeFaults[faultIndex] = active
        if fault.duration > .zero {
            queue.add(.faultEnds(Int32(faultIndex)), at: time + fault.duration.nanoseconds)
        }
    }

    private func begin(_ fault: PlannedFault, on node: SimulatedNode) {
        let until = time + fault.duration.nanoseconds
        switch fault.action {
        case .kill: crash(node, .killed, for: fault.duration)
        case .powerCut: crash(node, .power, for: fault.duration)
        case .crashAtOperation(_, let operations, let power):
            guard node.isAlive || node.state == .starting else { return }
            node.disk.die(after: operations)
            node.diskCrashCause = power ? .power : .killed
            node.restartAfterDiskCrash = fault.duration
        case .pause:
            if pause(node) {
                queue.add(.resume(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: until)
            }
        case .stallDisk: node.diskStallsUntil = max(node.diskStallsUntil, until)
        case .stallLoop: node.loopStallsUntil = max(node.loopStallsUntil, until)
        case .slowDisk(_, let factor):
            node.diskSlowdowns.append(factor)
            node.disk.latency.factor = node.diskSlowdowns.max() ?? 1
        case .diskFull(_, let left): node.disk.capacity = node.disk.usedBytes + left
        case .diskError(_, let error, let skipping): node.disk.inject(error, skipping: skipping)
        case .damage(_, let damage): self.damage(node, damage)
        case .stepWallClock(_, let amount): node.clock.stepWall(by: amount)
        case .drift(_, let amount): setRate(of: node, amount)
        case .partitionClients: node.clientPartitions += 1
        case .loseDisk:
            guard mayLoseDisk(node) else { return }
            loseDisk(node)
            scheduleStart(node, after: fault.duration)
        case .restoreOldDisk: if mayLoseDisk(node) { node.staleImage = node.disk.snapshot() }
        case .lowBandwidth(_, let rate): network.limitBandwidth(of: node.index, to: rate)
        case .lowMemory(_, let left): limitMemory(of: node, toMore: left)
        default: break
        }
    }

    func endFault(_ faultIndex: Int) {
        guard phase == .safety, let active = activeFaults[faultIndex] else { return }
        activeFaults[faultIndex] = nil
        let fault = plan.faults[faultIndex]
        emit(.fault(index: faultIndex, begins: false))
        switch fault.action {
        case .partition: cut(active.cuts, by: -1)
        case .flapping: if active.isCutting { cut(active.cuts, by: -1) }
        case .clog:
            for link in active.cuts {
                network.links[link].clogs -= 1
                if network.links[link].clogs == 0 { unclog(link) }
            }
        case .oldRelease: commonLevel = .newest
        case .loss(let rate): network.extraLoss -= rate
        case .delay(let span): network.extraDelay = network.extraDelay - span
        case .duplicateRequests(let span):
            if let faultIndex = network.duplicateDelays.firstIndex(of: span) {
                network.duplicateDelays.remove(at: faultIndex)
            }
        case .loadSpike(let factor, let impatient, _):
            end(loadSpike: LoadSpike(factor: factor, isImpatient: impatient, node: active.nodes.first))
        default:
            for index in active.nodes { end(fault, on: nodes[index]) }
        }
    }

    private func end(_ fault: PlannedFault, on node: SimulatedNode) {
        switch fault.action {
        case .slowDisk(_, let factor):
            if let index = node.diskSlowdowns.firstIndex(of: factor) { node.diskSlowdowns.remove(at: index) }
            node.disk.latency.factor = node.diskSlowdowns.max() ?? 1
        case .diskFull: node.disk.capacity = .max
        case .diskError: node.disk.cancelInjections()
        case .drift: setRate(of: node, node.machine.drift)
        case .partitionClients: node.clientPartitions -= 1
        case .stepWallClock(_, let amount): if fault.duration > .zero { node.clock.stepWall(by: -amount) }
        case .restoreOldDisk: restoreOldDisk(node)
        case .lowBandwidth: network.limitBandwidth(of: node.index, to: nil)
        case .lowMemory: limitMemory(of: node, toMore: nil)
        default: break
        }
    }

    func flap(_ faultIndex: Int) {
        guard phase == .safety, var active = activeFaults[faultIndex],
            case .flapping(_, let period) = plan.faults[faultIndex].action
        else { return }
        active.isCutting.toggle()
        cut(active.cuts, by: active.isCutting ? 1 : -1)
        activeFaults[faultIndex] = active
        queue.add(.flap(Int32(faultIndex)), at: time + period.nanoseconds)
    }

    // MARK: - Individual faults

    private func crash(_ node: SimulatedNode, _ cause: ExitCause, for span: Instant.TimeAmount) {
        guard node.isAlive || node.state == .starting else { return }
        terminate(node, cause)
        scheduleStart(node, after: span)
    }

    private func transfer(to target: Int?, asking node: SimulatedNode) {
        guard node.state == .running else { return }
        deliver(.event(.transferLeadership(to: target.map { nodes[$0 % nodes.count].id })), to: node)
    }

    /// Changes the rate of a node's clock and reschedules its timers.
    func setRate(of node: SimulatedNode, _ millionths: Int) {
        node.clock.setRate(millionths, at: time)
        guard node.state == .running else { return }
        turn(node)
        if node.isAlive { wakeLog(node) }
        if node.isAlive { wakeCheckpoint(node) }
    }

    private func mayLoseDisk(_ node: SimulatedNode) -> Bool {
        plan.damageableNodes.contains(node.index) && !node.isLost && node.hasStartedBefore
            && (!node.joinsLater || node.core != nil)
    }

    /// Restores the disk from its older image, and restarts the node.
    private func restoreOldDisk(_ node: SimulatedNode) {
        guard let copy = node.staleImage, mayLoseDisk(node) else { return }
        node.staleImage = nil
        terminate(node, .power)
        node.disk.restore(copy)
        recordDataLoss(of: node)
        scheduleStart(node, after: .milliseconds(10))
    }

    // MARK: - Links

    private func cut(_ links: [Int], by change: Int) {
        for link in links { network.links[link].cuts += change }
    }

    /// Returns the links that a partition cuts.
    private func links(of partition: Partition, _ resolved: [Int]) -> [Int] {
        var cuts: [Int] = []
        for from in nodes.indices {
            for to in nodes.indices where to != from && isCut(by: partition, resolved.first ?? 0, from, to) {
                cuts.append(network.linkIndex(from, to))
            }
        }
        return cuts
    }

    private func isCut(by partition: Partition, _ node: Int, _ from: Int, _ to: Int) -> Bool {
        func side(_ mask: UInt64, _ index: Int) -> Bool { mask >> UInt64(index) & 1 == 1 }
        switch partition {
        case .isolate(_, let sends, let hears):
            // If `sends` and `hears` are both set, cut both directions. If only `sends` is set, cut the
            // node's outgoing links; otherwise cut its incoming links.
            let isBoth = sends && hears
            return (from == node && (isBoth || sends)) || (to == node && (isBoth || !sends))
        case .halves(let mask, let oneWay):
            let (a, b) = (side(mask, from), side(mask, to))
            return oneWay ? a && !b : a != b
        case .bridge(let bridge, let mask):
            return from != bridge && to != bridge && side(mask, from) != side(mask, to)
        case .isolatePair(_, let offset):
            func isIn(_ index: Int) -> Bool { index == node || index == (node + offset) % nodes.count }
            return isIn(from) != isIn(to)
        case .pair(let a, let b, let oneWay):
            return (from == a && to == b) || (!oneWay && from == b && to == a)
        case .ring:
            let distance = (from - to + nodes.count) % nodes.count
            let reach = max(1, (nodes.count / 2 + 1) / 2)
            return min(distance, nodes.count - distance) > reach
        }
    }
}
