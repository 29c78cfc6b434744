/// The call and return times of an operation in an ``EventList``.
struct Interval {
    var start: Int64
    var end: Int64
}

/// A time-ordered linked list of calls and returns, from which operations can be lifted and restored (Lowe,
/// "Testing for linearizability", 2017). At equal times calls come before returns, so touching intervals
/// overlap.
struct EventList {
    /// The sentinel node of the circular list.
    static let head: Int32 = 0

    private var next: [Int32]
    private var previous: [Int32]
    /// For each list node, the operation's index shifted left by one bit. The low bit is 1 for a return and 0
    /// for a call.
    private let contents: [Int32]
    private let times: [Int64]
    private let calls: [Int32]
    private let returns: [Int32]

    init(_ intervals: [Interval]) {
        let count = intervals.count
        var order = (0..<Int32(2 * count)).map { $0 }
        func time(_ event: Int32) -> Int64 {
            let interval = intervals[Int(event >> 1)]
            return event & 1 == 0 ? interval.start : interval.end
        }
        order.sort { a, b in (time(a), a & 1, a) < (time(b), b & 1, b) }
        contents = [0] + order
        times = [.min] + order.map(time)
        var calls = [Int32](repeating: 0, count: count)
        var returns = calls
        for (index, event) in order.enumerated() {
            if event & 1 == 0 {
                calls[Int(event >> 1)] = Int32(index + 1)
            } else {
                returns[Int(event >> 1)] = Int32(index + 1)
            }
        }
        self.calls = calls
        self.returns = returns
        let nodes = Int32(2 * count + 1)
        next = (0..<nodes).map { ($0 + 1) % nodes }
        previous = (0..<nodes).map { ($0 + nodes - 1) % nodes }
    }

    func node(after node: Int32) -> Int32 { next[Int(node)] }
    func isReturn(_ node: Int32) -> Bool { contents[Int(node)] & 1 == 1 }
    func operation(_ node: Int32) -> Int { Int(contents[Int(node)] >> 1) }
    func time(_ node: Int32) -> Int64 { times[Int(node)] }

    /// Unlinks an operation's call and return.
    mutating func lift(_ operation: Int) {
        for node in [calls[operation], returns[operation]] {
            next[Int(previous[Int(node)])] = next[Int(node)]
            previous[Int(next[Int(node)])] = previous[Int(node)]
        }
    }

    /// Relinks an operation's call and return. Operations must be put back in the reverse order of `lift`.
    mutating func putBack(_ operation: Int) {
        for node in [returns[operation], calls[operation]] {
            next[Int(previous[Int(node)])] = node
            previous[Int(next[Int(node)])] = node
        }
    }
}
