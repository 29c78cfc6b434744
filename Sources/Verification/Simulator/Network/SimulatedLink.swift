import Primitives

/// One direction between two nodes. It carries the first node's requests and its responses to the second
/// node's requests.
struct SimulatedLink: Sendable {
    /// The link's own random stream, so that traffic on one link does not affect the others.
    var random: SeededGenerator
    /// The number of partitions that cut the link.
    var cuts = 0
    /// The number of faults that clog the link.
    var clogs = 0
    /// The messages held back by a clog, in the order sent.
    var held: [Due] = []
    /// The arrival time of the last message sent, to keep later ones in order.
    var lastArrival: Int64 = 0

    // The state of the requests sent in this direction.

    /// Whether the sender has a working connection.
    var isEstablished = false
    /// Whether the receiver has an open connection.
    var isSeen = false
    /// The time until which requests fail immediately, after a failure to connect.
    var restsUntil: Int64 = 0
    private var rest: Int64 = 0
    /// The requests without a response, oldest first. Those that have completed since are skipped.
    var open: [PostID] = []
    /// Whether a check for timeouts is scheduled.
    var isSwept = false

    init(seed: UInt64) { random = SeededGenerator(seed: seed) }

    /// Backs off as the production transport does: each consecutive failure to connect doubles the delay,
    /// from 20 ms up to 100 ms.
    mutating func becomeUnreachable(at time: Int64) {
        isEstablished = false
        guard restsUntil <= time else { return }
        rest = rest == 0 ? 20_000_000 : min(2 * rest, 100_000_000)
        restsUntil = time + rest
    }

    mutating func becomeReachable() {
        isEstablished = true
        rest = 0
        restsUntil = 0
    }
}

/// Identifies a peer request in flight. Slots are reused with a new generation.
struct PostID: Sendable, Equatable {
    var place: Int32
    var generation: Int32
}

/// A request from one node to another, with its response.
struct Post {
    var generation: Int32 = 0
    var from = 0
    var to = 0
    /// The sender's incarnation.
    var life = 0
    var batch: UInt64 = 0
    /// The time when the request was sent, or when its transfer over a low-bandwidth link ends.
    var moved: Int64 = 0
    var body: [UInt8] = []
    /// The response body in flight; nil if it has no messages.
    var answer: [UInt8]?
    /// The number of scheduled events that refer to this request.
    var underWay = 0
    /// Whether the sender has received a response or given up.
    var isClosed = true
    /// Whether the sender, when its connection breaks, must assume that the request may have arrived.
    var reached = true
    /// Whether the response rejects the whole batch.
    var isRefused = false
    /// Whether the response reports that the sender was removed from the cluster.
    var tellsRemoval = false
    /// The receiver's incarnation that got each copy; 0 if the copy has not arrived.
    var taken = (first: 0, second: 0)
    /// Whether the receiver has responded to each copy.
    var isAnswered = (first: false, second: false)

    var id: PostID { PostID(place: -1, generation: generation) }
}

/// All peer requests in flight.
struct Posts {
    private(set) var all: [Post] = []
    private var free: [Int32] = []

    subscript(id: PostID) -> Post {
        _read { yield all[Int(id.place)] }
        _modify { yield &all[Int(id.place)] }
    }

    func contains(_ id: PostID) -> Bool { all[Int(id.place)].generation == id.generation }

    mutating func insert(_ post: Post) -> PostID {
        var post = post
        post.isClosed = false
        if let place = free.popLast() {
            post.generation = all[Int(place)].generation + 1
            all[Int(place)] = post
            return PostID(place: place, generation: post.generation)
        }
        post.generation = 1
        all.append(post)
        return PostID(place: Int32(all.count - 1), generation: 1)
    }

    /// Frees the request's slot if the sender is no longer waiting and no event refers to it.
    mutating func release(_ id: PostID) {
        let place = Int(id.place)
        guard all[place].isClosed, all[place].underWay == 0 else { return }
        all[place].generation += 1
        all[place].body = []
        all[place].answer = nil
        free.append(id.place)
    }
}

/// A snapshot that a node fetches from another in chunks.
struct FetchState {
    var generation: Int32 = 0
    var node = 0
    var life = 0
    var id: UInt64 = 0
    var source = 0
    var index: UInt64 = 0
    var term: UInt64 = 0
    var offset: UInt64 = 0
    var total: UInt64?
    /// Counts chunk requests, so that a stale failure can be ignored.
    var attempt: Int32 = 0
    var isOpen = false
    /// The chunk in flight, and the size of the snapshot.
    var part: (bytes: [UInt8]?, offset: UInt64, total: UInt64)?
}
