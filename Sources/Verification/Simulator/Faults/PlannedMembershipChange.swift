import Primitives
import Replication

/// A membership change that the operator requests.
public struct PlannedMembershipChange: Sendable, CustomStringConvertible {
    /// The kind of change. A member is given as a position in the member list, which is resolved only when
    /// the change is made.
    enum Kind: Sendable {
        /// A new machine joins as a voter or learner, optionally replacing a member.
        case join(asLearner: Bool, replaces: Int?)
        /// A member leaves.
        case leave(Int)
        /// The members in the bit mask become voters, and the others learners.
        case voters(UInt64)
        /// The members in the bit mask stay, and all others leave at once.
        case stay(UInt64)
        /// A process of another cluster responds at a member's address.
        case foreignNode(Int)
    }

    /// The time of the request.
    let at: Instant.TimeAmount
    /// The index of the node that receives the request. If that node has not joined or is gone, another one
    /// is used.
    let node: Int
    let kind: Kind

    /// A one-line description.
    public var description: String {
        let text =
            switch kind {
            case .join(let asLearner, let replaces):
                "a new node joins\(asLearner ? " as a learner" : "")"
                    + (replaces.map { ", replacing member \($0)" } ?? "")
            case .leave(let member): "member \(member) leaves"
            case .voters(let mask):
                """
                the members in bit mask \(String(mask, radix: 2)) become voters, and the others become \
                learners
                """
            case .stay(let mask):
                "the members in bit mask \(String(mask, radix: 2)) stay, and the others leave"
            case .foreignNode(let member): "another cluster responds at the address of member \(member)"
            }
        return "\(seconds(at.nanoseconds)) s: \(text)"
    }
}

extension Plan {
    /// The number of machines, including those that join later.
    var machineCount: Int { nodeCount + joiningCount }

    private func randomStream(_ name: String) -> SeededRandom {
        SeededRandom(seed: seed ^ fnv1a(name.utf8))
    }

    /// Draws the number of machines that may join.
    mutating func drawJoiningCount() {
        var random = randomStream("newcomers")
        if profile == .members { joiningCount = random.number(in: 1...4) }
    }

    /// Draws the membership changes from a separate random stream, so that the rest of the plan is
    /// unaffected.
    mutating func drawMembers() {
        guard profile == .members else { return }
        var random = randomStream("members")
        if random.coinFlip() { knobs.replica.joiningLag = UInt64(random.logUniform(1...64)) }
        for _ in 0..<random.number(in: 2...12) {
            var moment = random.duration(.zero, safety)
            // Often schedule the membership change just before a fault.
            if !faults.isEmpty, random.coinFlip() {
                let fault = faults[random.below(faults.count)].at
                let before = random.duration(.zero, .milliseconds(300))
                moment = max(.zero, Instant.TimeAmount(nanoseconds: fault.nanoseconds) - before)
            }
            // Favour low indexes: the member list is ordered with the leader first, then the nodes that are
            // down.
            let member = random.coinFlip() ? random.below(2) : random.below(8)
            let kind: PlannedMembershipChange.Kind =
                switch random.below(20) {
                case 0...9:
                    .join(asLearner: random.happens(150_000), replaces: random.coinFlip() ? member : nil)
                case 10...13: .leave(member)
                case 14...16: .voters(random.next() | random.next())
                case 17, 18: .stay(random.next() | random.next())
                default: .foreignNode(member)
                }
            members.append(PlannedMembershipChange(at: moment, node: random.below(machineCount), kind: kind))
        }
        members.sort { $0.at < $1.at }
    }
}
