import Primitives

/// An event scheduled at a point in virtual time. It is small and holds no references, because every step of
/// a run goes through the queue.
enum ScheduledEvent: Sendable {
    /// A node's event loop wakes up, at its deadline or when it is no longer busy.
    case wake(node: Int32, incarnation: Int32)
    /// A log thread executes the commands that it has dequeued.
    case log(node: Int32, incarnation: Int32)
    /// The disk has completed the log commands.
    case logDone(node: Int32, incarnation: Int32)
    /// A log thread wakes up for background work.
    case logWake(node: Int32, incarnation: Int32)
    /// A checkpoint thread executes the commands that it has dequeued.
    case checkpoint(node: Int32, incarnation: Int32)
    /// The disk has completed the checkpoint commands.
    case checkpointDone(node: Int32, incarnation: Int32)
    /// A checkpoint thread wakes up for background work.
    case checkpointWake(node: Int32, incarnation: Int32)
    /// A process starts.
    case start(node: Int32, incarnation: Int32)
    /// A process has recovered its state from disk.
    case started(node: Int32, incarnation: Int32)
    /// A paused process resumes.
    case resume(node: Int32, incarnation: Int32)

    /// A peer request arrives; `copy` is 1 for a duplicate.
    case request(post: Int32, generation: Int32, copy: Int32)
    /// The response to a peer request arrives.
    case response(post: Int32, generation: Int32)
    /// The sender of a peer request detects that its connection broke.
    case broken(post: Int32, generation: Int32)
    /// The receiver of a peer request detects that the connection closed.
    case connectionClosed(post: Int32, generation: Int32, copy: Int32)
    /// Checks whether the oldest requests on a link have timed out.
    case sweep(link: Int32)
    /// A node detects that a peer's connections have closed.
    case disconnected(node: Int32, incarnation: Int32, peer: Int32)
    /// A request for a snapshot chunk arrives.
    case chunkRequest(fetch: Int32, generation: Int32)
    /// A snapshot chunk arrives.
    case chunk(fetch: Int32, generation: Int32)
    /// A snapshot fetch has failed or timed out. The event is ignored if `attempt` is not the fetch's current
    /// attempt.
    case fetchFailed(fetch: Int32, generation: Int32, attempt: Int32)

    /// A peer state request arrives at a peer. A newly started node sends this request to learn whether its
    /// own disk has lost data.
    case peerStateRequest(Int32)
    /// The reply to a peer state request arrives, or the request fails.
    case peerStateReply(peerStateRequest: Int32)

    /// A client's think time is over.
    case client(Int32)
    /// A client's request arrives at its node.
    case call(operation: Int32)
    /// The response arrives at the client.
    case reply(operation: Int32)
    /// The client times out.
    case giveUp(operation: Int32)

    /// A planned fault begins.
    case fault(Int32)
    /// A planned fault ends.
    case faultEnds(Int32)
    /// A flapping partition toggles.
    case flap(Int32)
    /// The fault injection (safety) phase ends, and the liveness phase begins.
    case heal
    /// The operator requests a membership change.
    case membershipChange(Int32)
    /// A machine requests to join the cluster.
    case joinRequest(Int32)
    /// A joining node fetches a backup of the cluster's state.
    case fetchBackup(node: Int32, incarnation: Int32)
    /// A node is notified that it was removed from the cluster.
    case removalNotice(from: Int32, to: Int32)
    /// A removed node's machine is shut down permanently.
    case decommission(node: Int32)
    /// The periodic check of the cluster's progress.
    case checkProgress
}

/// A priority queue of events, ordered by time. Events with the same time are in insertion order.
package struct EventQueue<Event> {
    private struct Entry {
        var time: Int64
        var order: UInt64
        var event: Event

        func precedes(_ other: Entry) -> Bool {
            time != other.time ? time < other.time : order < other.order
        }
    }

    /// A 4-ary heap.
    private var heap: [Entry] = []
    private var lastOrder: UInt64 = 0

    var count: Int { heap.count }
    var nextTime: Int64? { heap.first?.time }

    package init() {}

    package mutating func add(_ event: Event, at time: Int64) {
        lastOrder += 1
        let entry = Entry(time: time, order: lastOrder, event: event)
        var index = heap.count
        heap.append(entry)
        while index > 0 {
            let parent = (index - 1) >> 2
            guard entry.precedes(heap[parent]) else { break }
            heap[index] = heap[parent]
            index = parent
        }
        heap[index] = entry
    }

    package mutating func popFirst() -> (time: Int64, due: Event)? {
        guard let first = heap.first, let last = heap.popLast() else { return nil }
        let count = heap.count
        guard count > 0 else { return (first.time, first.event) }
        var index = 0
        while true {
            let child = index << 2 + 1
            guard child < count else { break }
            var smallest = child
            for other in child + 1..<max(child + 1, min(child + 4, count))
            where heap[other].precedes(heap[smallest]) { smallest = other }
            guard heap[smallest].precedes(last) else { break }
            heap[index] = heap[smallest]
            index = smallest
        }
        heap[index] = last
        return (first.time, first.event)
    }
}
