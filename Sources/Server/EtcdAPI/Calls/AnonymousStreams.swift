/// Open streams whose clients have proven no identity. The oldest ends if there are too many.
final class AnonymousStreams {
    private let capacity: Int
    private var numbered: [Int: EtcdCall] = [:]
    /// No open stream has a lower number.
    private var oldest: Int = 0
    private var next: Int = 0

    init(capacity: Int) { self.capacity = capacity }

    var calls: [EtcdCall] { numbered.sorted { $0.key < $1.key }.map(\.value) }

    func add(_ call: EtcdCall) {
        while numbered.count >= capacity {
            let evicted: EtcdCall? = numbered.removeValue(forKey: oldest)
            oldest += 1
            evicted?.finish()
        }
        numbered[next] = call
        call.cleanUp = { [self, number = next] _ in numbered[number] = nil }
        next += 1
    }
}
