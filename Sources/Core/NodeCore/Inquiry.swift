import Primitives

/// The same question to several members, asked again until it is answered.
struct Inquiry: Sendable {
    /// How long after an answer, or a failure, a member is asked again.
    static var pause: Instant.Span { .milliseconds(25) }
    /// After how long a question is taken for lost.
    static var patience: Instant.Span { .seconds(1) }

    /// Who is asked, and when next.
    private var due: [(node: NodeID, at: Instant)]
    /// Questions are numbered from 1 on.
    private(set) var lastQuestion: UInt64 = 0

    /// Each of them is asked at once.
    init(of members: [NodeID]) { due = members.sorted().map { ($0, .zero) } }

    /// Adds a member, which is asked at once.
    mutating func add(_ member: NodeID) { due.append((member, .zero)) }

    /// When somebody is to be asked.
    var deadline: Instant { due.map(\.at).min() ?? .never }

    /// Whom to ask now, each under a number that its answer is to be told with.
    mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        var questions: [(node: NodeID, number: UInt64)] = []
        for place in due.indices where due[place].at <= now {
            due[place].at = now + Self.patience
            lastQuestion += 1
            questions.append((due[place].node, lastQuestion))
        }
        return questions
    }

    /// A member is to be asked then, and not before.
    mutating func ask(_ node: NodeID, at moment: Instant) {
        for place in due.indices where due[place].node == node { due[place].at = moment }
    }
}
