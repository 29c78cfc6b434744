// Damage to the durable data of a minority of the nodes.

import Consensus
import DiskSimulator
import Primitives
import Replication
import WAL

extension Simulation {
    private static let sector: Int = 512

    func damage(_ node: SimulatedNode, _ damage: FaultAction.Damage) {
        guard plan.damageableNodes.contains(node.index) else { return }
        if damage.needsRestart {
            guard node.isAlive else { return }
            terminate(node, node.random.coinFlip() ? .power : .killed)
            scheduleStart(node, after: .milliseconds(node.random.number(in: 1...50)))
        }
        node.hasDiskDamage = true
        node.isDiskReplaced = false
        if damage.isSilent { node.hasUndetectableDamage = true }
        let segments: [String] = node.disk.paths(ending: ".log")
        let logFiles: [String] = segments + node.disk.paths(ending: ".extent")
        switch damage {
        case .rotLog: if !logFiles.isEmpty { flipBit(in: node.random.pick(logFiles), of: node) }
        case .rotLogTail, .eraseLogTail, .cutLog:
            if let newest = segments.last { damageTail(of: newest, damage, node) }
        case .loseLogFile:
            guard let newest = segments.last else { return }
            node.disk.delete(node.random.coinFlip() ? newest : node.random.pick(logFiles))
        case .rotNewestCheckpoint: flipBit(in: node.disk.paths(ending: ".checkpoint").last, of: node)
        case .rotCheckpoint: node.disk.flipRandomBit(.checkpoints, using: &node.random)
        case .unreadableCheckpoint: node.disk.makeSectorUnreadable(.checkpoints, using: &node.random)
        case .misdirectedWrite: node.disk.inject(.misdirectedWrite, in: .segments)
        case .lostWrite: node.disk.inject(.lostWrite, in: .segments)
        case .flippedRead: node.disk.inject(.flippedRead, in: .segments)
        }
    }

    /// Damages the last records of a segment, where the damage resembles a torn write.
    private func damageTail(of path: String, _ damage: FaultAction.Damage, _ node: SimulatedNode) {
        guard var bytes = node.disk.contents(path), let last = node.disk.lastWrite(to: path),
            last.upperBound <= bytes.count
        else { return }
        let start: Int =
            node.random.coinFlip()
            ? last.lowerBound : max(0, last.upperBound - node.random.logUniform(1...16) * Self.sector)
        switch damage {
        case .rotLogTail:
            bytes[min(start + node.random.below(96), bytes.count - 1)] ^= 1 << node.random.below(8)
        case .cutLog: bytes.removeLast(bytes.count - start)
        default:
            let end: Int = node.random.pick([last.upperBound, last.upperBound, bytes.count])
            bytes.replaceSubrange(start..<end, with: repeatElement(0, count: end - start))
        }
        node.disk.put(path, bytes)
    }

    private func flipBit(in path: String?, of node: SimulatedNode) {
        guard let path, let count = node.disk.contents(path)?.count, count > 0 else { return }
        node.disk.flip(bit: node.random.below(8), ofByte: node.random.below(count), in: path)
    }

    /// Heals all members if the others can't elect a leader without a node that has a lost tail, because that
    /// node needs a reply from every voter. The operator replaces the disk of a node that can't start.
    func healVotersForLostTail() {
        guard leader.map({ healthyNodes.contains($0.index) }) != true else { return }
        let doubting: [Int] = healthyNodes.filter {
            nodes[$0].withCore { $0.replica.raft.lostTail != nil } == true
        }
        guard !doubting.isEmpty,
            !isQuorum(healthyNodes.filter { !nodes[$0].lacksVote && !doubting.contains($0) })
        else { return }
        for node in nodes where node.exists && isMember(node) && !healthyNodes.contains(node.index) {
            if node.isLost {
                (node.isLost, node.startFailures) = (false, 0)
                loseDisk(node)
            }
            if !healthyNodes.contains(node.index) { include(node) }
            heal(node)
            progress.healedAt = time
        }
    }
}
