import Consensus
import Primitives

// Enumerates the actions enabled in a state, in a fixed order.

extension ModelChecker.Explorer {
    private typealias Action = ModelChecker.Action

    /// Tries the steps that do not deliver a message.
    mutating func chooseNodeSteps(_ world: ModelChecker.World, from state: Int) {
        let isHasty = world.network.queued > 0 && bounds.haste != nil
        let mayAct = !isHasty || mayFail(.haste, bounds.haste ?? 0, world.ghost)
        for node in 0..<bounds.nodes {
            let summary = summaries[Int(world.members[node])]
            if summary.isPending { attemptAll(Action(.persisted, node: node), world, from: state) }
            if summary.isFetching { attemptAll(Action(.fetched, node: node), world, from: state) }
            if world.ghost.isIsolated(node) {
                attempt(Action(.rejoin, node: node), in: world, from: state)
            } else if bounds.order != .any && mayFail(.partitions, bounds.partitions, world.ghost) {
                attempt(Action(.isolate, node: node), in: world, from: state)
            }
            if mayAct { chooseSpontaneousSteps(world, node, summary, haste: isHasty ? 1 : 0, from: state) }
        }
    }

    private mutating func chooseSpontaneousSteps(
        _ world: ModelChecker.World, _ node: Int, _ summary: ModelChecker.Summary, haste: Int, from state: Int
    ) {
        let ghost = world.ghost
        if mayTimeOut(summary, ghost) { attemptAll(Action(.timeout, node: node), world, from: state) }
        if summary.role == .leader { chooseLeaderSteps(world, node, haste: haste, from: state) }
        let knowsLeader = summary.role == .leader || summary.knowsLeader
        if knowsLeader && ghost.spent(.reads) < bounds.reads {
            let token = UInt32(ghost.spent(.reads))
            attemptAll(Action(.read, node: node, operand: token), world, from: state)
        }
        let mayCheckpoint = !summary.isPending && !summary.isMidTurn && summary.commit > summary.snapshot
        if mayCheckpoint && ghost.spent(.checkpoints) < bounds.checkpoints {
            attemptAll(Action(.checkpoint, node: node), world, from: state)
        }
        if mayFail(.crashes, bounds.crashes, ghost, besides: haste) {
            attempt(Action(.crash, node: node), in: world, from: state)
        }
    }

    private func mayTimeOut(_ summary: ModelChecker.Summary, _ ghost: ModelChecker.Ghost) -> Bool {
        if summary.role == .leader { return ghost.spent(.heartbeats) < bounds.heartbeats }
        return summary.term < bounds.terms && ghost.spent(.timeouts) < bounds.timeouts
    }

    /// Returns whether the bounds allow one more fault, on top of the step's own cost.
    private func mayFail(
        _ budget: ModelChecker.Ghost.Budget, _ bound: Int, _ ghost: ModelChecker.Ghost,
        besides others: Int = 0
    ) -> Bool {
        ghost.spent(budget) < bound && ghost.faults + others < bounds.faults
    }

    private mutating func chooseLeaderSteps(
        _ world: ModelChecker.World, _ node: Int, haste: Int, from state: Int
    ) {
        let ghost = world.ghost
        if ghost.spent(.entries) < bounds.entries {
            attemptAll(Action(.propose, node: node), world, from: state)
        }
        for other in 0..<bounds.nodes where other != node {
            let operand = UInt32(other)
            if ghost.spent(.transfers) < bounds.transfers {
                attemptAll(Action(.transfer, node: node, operand: operand), world, from: state)
            }
            if mayFail(.unreachables, bounds.unreachables, ghost, besides: haste) {
                attempt(Action(.unreachable, node: node, operand: operand), in: world, from: state)
            }
        }
    }

    /// Tries every action on each in-flight message: delivering it on time or late, duplicating it, delaying
    /// it, or dropping its last entry.
    mutating func chooseArrivals(_ world: ModelChecker.World, from state: Int) {
        let ghost = world.ghost
        let mayDelay = bounds.order != .any && mayFail(.delays, bounds.delays, ghost)
        let mayShorten = mayFail(.shortened, bounds.shortened, ghost)
        for (index, flight) in world.network.flights.enumerated() {
            if world.network.follows(index) { continue }
            let summary = summaries[Int(world.members[flight.receiver])]
            let mayBeLate = summary.hasRecentLeaderContact && headers[flight.message].isVoteRequest
            for variant in [Action.Variant(), .late] where variant == [] || mayBeLate {
                let action = Action(delivering: flight, variant: variant)
                guard attemptAll(action, world, from: state) else { continue }
                if mayFail(.duplicates, bounds.duplicates, ghost) {
                    attemptAll(action.withVariant(variant.union(.duplicated)), world, from: state)
                }
            }
            let operand = UInt32(flight.message)
            if mayDelay && !flight.isDelayed {
                attempt(Action(.delay, node: flight.receiver, operand: operand), in: world, from: state)
            }
            if mayShorten && headers[flight.message].hasEntries {
                attempt(Action(.shorten, node: flight.receiver, operand: operand), in: world, from: state)
            }
        }
    }

    /// Tries an action in every variant that the bounds allow. Returns whether it was enabled.
    @discardableResult
    private mutating func attemptAll(
        _ action: ModelChecker.Action, _ world: ModelChecker.World, from state: Int
    ) -> Bool {
        guard attempt(action, in: world, from: state) else { return false }
        let ghost = world.ghost
        let member = world.members[action.node]
        let summary = summaries[Int(member)]
        // Skip the variants that add a fault if the step itself has used up the fault budget.
        guard change.ghost.faults < bounds.faults else { return true }
        if ghost.spent(.slowPersists) < bounds.slowPersists, !summary.isPending || action.kind == .persisted,
            outcome(member, action).hasWritten
        {
            attempt(action.withVariant(action.variant.union(.slow)), in: world, from: state)
        }
        if ghost.spent(.sharedTurns) < bounds.sharedTurns {
            attempt(action.withVariant(action.variant.union(.open)), in: world, from: state)
        }
        return true
    }
}
