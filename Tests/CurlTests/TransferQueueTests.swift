import Primitives
import Testing

@testable import Transport

@Suite struct TransferQueueTests {
    private var queue = TransferQueue()

    init() {
        let transfer = CurlThread.Transfer(url: "", address: nil, headers: [], body: nil, timeout: nil)
        for number in 0..<40 {
            queue.waiting.append(
                .init(number: UInt64(number), transfer: transfer, deadline: .zero + .seconds(number)))
        }
    }

    private mutating func startAll() -> [UInt64] {
        var started: [UInt64] = []
        while let entry = queue.takeNext() { started.append(entry.number) }
        return started
    }

    @Test mutating func `eight transfers connect at a time, in order`() {
        #expect(startAll() == Array(0..<8))
        queue.connecting.removeFirst(3)
        #expect(startAll() == [8, 9, 10])
    }

    @Test(arguments: [(2, 10), (100, 16)])
    func `idle connections let up to eight more start`(idle: Int, started: Int) {
        var test = self
        _ = test.startAll()
        test.queue.idleConnections = idle
        _ = test.startAll()
        #expect(test.queue.connecting.count == started)
    }

    @Test mutating func `only waiting transfers expire`() {
        _ = startAll()
        let expired = queue.takeExpired(at: .zero + .seconds(9))
        #expect(expired.map(\.number) == [8, 9])
        queue.connecting = []
        #expect(startAll().first == 10)
    }
}
