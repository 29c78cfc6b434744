import Primitives

/// An event scheduled at a point in virtual time. It is small and holds no references, because every step of
/// a run goes through the queue.
enum Due: Sendable {
    /// A node's event loop wakes up, at its deadline or when it is no longer busy.
    case wake(node: Int32, life: Int32)
    /// A log thread executes the commands that it has dequeued.
    case log(node: Int32, life: Int32)
    /// The disk has completed the log commands.
    case logDone(node: Int32, life: Int32)
    /// A log thread wakes up for background work.
    case logWake(node: Int32, life: Int32)
    /// A checkpoint thread executes the commands that it has dequeued.
    case checkpoint(node: Int32, life: Int32)
    /// The disk has completed the checkpoint commands.
    case checkpointDone(node: Int32, life: Int32)
    /// A checkpoint thread wakes up for background work.
    case checkpointWake(node: Int32, life: Int32)
    /// A process starts.
    case start(node: Int32, life: Int32)
    /// A process has recovered its state from disk.
    case started(node: Int32, life: Int32)
    /// A paused process resumes.
    case resume(node: Int32, life: Int32)

    /// A peer request arrives; `copy` is 1 for a duplicate.
    case request(post: Int32, generation: Int32, copy: Int32)
    /// The response to a peer request arrives.
    case answer(post: Int32, generation: Int32)
    /// The sender detects that its connection broke.
    case broken(post: Int32, generation: Int32)
    /// The receiver detects that the connection closed.
    case gone(post: Int32, generation: Int32, copy: Int32)
    /// The oldest requests on a link may have timed out.
    case sweep(link: Int32)
    /// A node detects that a peer's connections have closed.
    case disconnected(node: Int32, life: Int32, peer: Int32)
    /// A request for a snapshot chunk arrives.
    case ask(fetch: Int32, generation: Int32)
    /// A snapshot chunk arrives.
    case part(fetch: Int32, generation: Int32)
    /// A fetch has failed or timed out; `attempt` identifies stale failures.
    case fetchFailed(fetch: Int32, generation: Int32, attempt: Int32)

    /// The peer state request of a node that has just started arrives.
    case question(Int32)
    /// The reply to a peer state request arrives, or the request fails.
    case testimony(question: Int32)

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
    /// The safety phase is over.
    case heal
    /// The operator requests a membership change.
    case members(Int32)
    /// A machine requests to join the cluster.
    case joins(Int32)
    /// A joining node fetches a backup of the cluster's state.
    case fetches(node: Int32, life: Int32)
    /// A node is notified that it was removed from the cluster.
    case goodbye(from: Int32, to: Int32)
    /// A removed node's machine is shut down permanently.
    case goes(node: Int32)
    /// The periodic check of the cluster's progress.
    case look
}

/// A priority queue of events, ordered by time. Events with the same time are in insertion order.
struct EventQueue<Due> {
    private struct Entry {
        var time: Int64
        var order: UInt64
        var due: Due

        func precedes(_ other: Entry) -> Bool {
            time != other.time ? time < other.time : order < other.order
        }
    }

    /// A 4-ary heap.
    private var heap: [Entry] = []
    private var lastOrder: UInt64 = 0

    var count: Int { heap.count }
    var nextTime: Int64? { heap.first?.time }

    mutating func add(_ due: Due, at time: Int64) {
        lastOrder += 1
        let entry = Entry(time: time, order: lastOrder, due: due)
        var place = heap.count
        heap.append(entry)
        while place > 0 {
            let parent = (place - 1) >> 2
            guard entry.precedes(heap[parent]) else { break }
            heap[place] = heap[parent]
            place = parent
        }
        heap[place] = entry
    }

    mutating func take() -> (time: Int64, due: Due)? {
        guard let first = heap.first, let last = heap.popLast() else { return nil }
        let count = heap.count
        guard count > 0 else { return (first.time, first.due) }
        var place = 0
        while true {
            let child = place << 2 + 1
            guard child < count else { break }
            var least = child
            for other in child + 1..<max(child + 1, min(child + 4, count))
            where heap[other].precedes(heap[least]) { least = other }
            guard heap[least].precedes(last) else { break }
            heap[place] = heap[least]
            place = least
        }
        heap[place] = last
        return (first.time, first.due)
    }
}
