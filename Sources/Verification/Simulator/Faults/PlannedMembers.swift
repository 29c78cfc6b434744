import Primitives
import Replication

/// A membership change that the operator requests.
public struct PlannedMembers: Sendable, CustomStringConvertible {
    /// The kind of change. Members are identified by their index in a list that is only known when the change
    /// is made.
    enum Wish: Sendable {
        /// A new machine joins as a voter or learner, optionally replacing a member.
        case join(asLearner: Bool, replaces: Int?)
        /// A member leaves.
        case leave(Int)
        /// The members in the bit mask become voters, and the others learners.
        case voters(UInt64)
        /// The members in the bit mask stay, and all others leave at once.
        case stay(UInt64)
        /// A process of another cluster responds at a member's address.
        case stranger(Int)
    }

    /// The time of the request.
    let at: Instant.Span
    /// The node that receives the request, or another one if it does not exist.
    let node: Int
    let wish: Wish

    /// A one-line description.
    public var description: String {
        let text =
            switch wish {
            case .join(let asLearner, let replaces):
                "a new node joins\(asLearner ? " as a learner" : "")"
                    + (replaces.map { ", replacing member \($0)" } ?? "")
            case .leave(let member): "member \(member) leaves"
            case .voters(let mask): "members \(String(mask, radix: 2)) become voters, the others learners"
            case .stay(let mask): "members \(String(mask, radix: 2)) stay, the others leave"
            case .stranger(let member): "another cluster responds at the address of member \(member)"
            }
        return "\(seconds(at.nanoseconds)) s: \(text)"
    }
}

extension Plan {
    /// The number of machines, including those that join later.
    var machineCount: Int { nodeCount + newcomers }

    private func memberDraws(_ concern: String) -> SeededGenerator {
        SeededGenerator(seed: seed ^ fnv1a(concern.utf8))
    }

    /// Draws the number of machines that may join.
    mutating func drawNewcomers() {
        var random = memberDraws("newcomers")
        if profile == .members { newcomers = random.number(in: 1...4) }
    }

    /// Draws the membership changes from a separate random stream, so that the rest of the plan is
    /// unaffected.
    mutating func drawMembers() {
        guard profile == .members else { return }
        var random = memberDraws("members")
        if random.coin() { knobs.replica.joiningLag = UInt64(random.magnitude(1...64)) }
        for _ in 0..<random.number(in: 2...12) {
            var moment = random.span(.zero, safety)
            // Often just before a fault.
            if !faults.isEmpty, random.coin() {
                let fault = faults[random.below(faults.count)].at
                let before = random.span(.zero, .milliseconds(300))
                moment = max(.zero, Instant.Span(nanoseconds: fault.nanoseconds) - before)
            }
            // The list begins with the leader and the nodes that are down.
            let member = random.coin() ? random.below(2) : random.below(8)
            let wish: PlannedMembers.Wish =
                switch random.below(20) {
                case 0...9: .join(asLearner: random.chance(150_000), replaces: random.coin() ? member : nil)
                case 10...13: .leave(member)
                case 14...16: .voters(random.next() | random.next())
                case 17, 18: .stay(random.next() | random.next())
                default: .stranger(member)
                }
            members.append(PlannedMembers(at: moment, node: random.below(machineCount), wish: wish))
        }
        members.sort { $0.at < $1.at }
    }
}
