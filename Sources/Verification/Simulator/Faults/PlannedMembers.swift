import Primitives
import Replication

/// A wish of the operator's about who belongs to the cluster.
public struct PlannedMembers: Sendable, CustomStringConvertible {
    /// What is wished. Numbers stand for members by their places in a list that is only known then.
    enum Wish: Sendable {
        /// A machine that was never there comes, for a vote or as a copy; a member goes for it, if one is
        /// named.
        case join(asLearner: Bool, replaces: Int?)
        /// A member goes.
        case leave(Int)
        /// Those whose bits are set are to decide, the others keep copies.
        case voters(UInt64)
        /// Those whose bits are set stay, all others go at once.
        case stay(UInt64)
        /// A process of another cluster answers where a member was.
        case stranger(Int)
    }

    /// When it is said.
    let at: Instant.Span
    /// The node that is told, among those that are there.
    let node: Int
    let wish: Wish

    /// A line for people.
    public var description: String {
        let text =
            switch wish {
            case .join(let asLearner, let replaces):
                "a new node comes\(asLearner ? " as a learner" : "")"
                    + (replaces.map { " for member \($0)" } ?? "")
            case .leave(let member): "member \(member) goes"
            case .voters(let mask): "members \(String(mask, radix: 2)) vote, the others learn"
            case .stay(let mask): "members \(String(mask, radix: 2)) stay, the others go"
            case .stranger(let member): "another cluster answers in the place of member \(member)"
            }
        return "\(seconds(at.nanoseconds)) s: \(text)"
    }
}

extension Plan {
    /// Machines that the run has, those included that come later.
    var machineCount: Int { nodeCount + newcomers }

    private func memberDraws(_ concern: String) -> SeededGenerator {
        SeededGenerator(seed: seed ^ fnv1a(concern.utf8))
    }

    /// Draws how many machines may come.
    mutating func drawNewcomers() {
        var random = memberDraws("newcomers")
        if profile == .members { newcomers = random.number(in: 1...4) }
    }

    /// Draws changes of the members, from numbers of their own, so that all else stays as it is.
    mutating func drawMembers() {
        guard profile == .members else { return }
        var random = memberDraws("members")
        if random.coin() { knobs.replica.joiningLag = UInt64(random.magnitude(1...64)) }
        for _ in 0..<random.number(in: 2...12) {
            var moment = random.span(.zero, safety)
            // Mostly just before something goes wrong.
            if !faults.isEmpty, random.coin() {
                let fault = faults[random.below(faults.count)].at
                let before = random.span(.zero, .milliseconds(300))
                moment = max(.zero, Instant.Span(nanoseconds: fault.nanoseconds) - before)
            }
            // The first in the list are the leader, and those that are down.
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
