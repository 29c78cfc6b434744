import Primitives

/// Schedules a query to several members and repeats it until they reply.
struct Inquiry: Sendable {
    /// The delay before a member is queried again after a reply or a failure.
    static var pause: Instant.Span { .milliseconds(25) }
    /// The time after which a query is considered lost.
    static var patience: Instant.Span { .seconds(1) }

    /// When each member is next queried.
    private var due: [(node: NodeID, at: Instant)]
    /// Queries are numbered from 1.
    private(set) var lastQuestion: UInt64 = 0

    /// Creates a poll in which every member is due immediately.
    init(of members: [NodeID]) { due = members.sorted().map { ($0, .zero) } }

    /// Adds a member, which is due immediately.
    mutating func add(_ member: NodeID) { due.append((member, .zero)) }

    /// When the next query is due.
    var deadline: Instant { due.map(\.at).min() ?? .never }

    /// Returns the members to query now, each with a number that must accompany its reply.
    mutating func questions(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        var questions: [(node: NodeID, number: UInt64)] = []
        for place in due.indices where due[place].at <= now {
            due[place].at = now + Self.patience
            lastQuestion += 1
            questions.append((due[place].node, lastQuestion))
        }
        return questions
    }

    /// Sets the time of a member's next query.
    mutating func ask(_ node: NodeID, at moment: Instant) {
        for place in due.indices where due[place].node == node { due[place].at = moment }
    }
}
