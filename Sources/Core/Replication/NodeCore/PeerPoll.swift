import Primitives

/// Schedules a query to several members and repeats it until each member has replied.
struct PeerPoll: Sendable {
    /// The delay before a member is queried again after a reply or a failure.
    static var retryDelay: Instant.TimeAmount { .milliseconds(25) }
    /// The time after which a query is considered lost.
    static var timeout: Instant.TimeAmount { .seconds(1) }

    /// When each member is next queried.
    private var due: [(node: NodeID, at: Instant)]
    /// The number of the last query sent. Queries are numbered from 1.
    private(set) var lastQuery: UInt64 = 0

    /// Creates a poll in which every member is due immediately.
    init(of members: [NodeID]) { due = members.sorted().map { ($0, .zero) } }

    /// Adds a member, which is due immediately.
    mutating func add(_ member: NodeID) { due.append((member, .zero)) }

    /// When the next query is due.
    var deadline: Instant { due.map(\.at).min() ?? .never }

    /// Returns the members to query now, each with a number that must accompany its reply.
    mutating func dueQueries(at now: Instant) -> [(node: NodeID, number: UInt64)] {
        var requests: [(node: NodeID, number: UInt64)] = []
        for index in due.indices where due[index].at <= now {
            due[index].at = now + Self.timeout
            lastQuery += 1
            requests.append((due[index].node, lastQuery))
        }
        return requests
    }

    /// Sets the time of a member's next query.
    mutating func schedule(_ node: NodeID, at time: Instant) {
        for index in due.indices where due[index].node == node { due[index].at = time }
    }
}
