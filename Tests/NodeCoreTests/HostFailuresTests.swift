import Primitives
import Replication
import Testing

@Suite struct HostFailuresTests {
    private var failures = HostFailures()
    private var recorded: [String] = []

    private mutating func observe(_ seconds: ClosedRange<Int>, _ states: Bool?...) -> [String] {
        let members = states.enumerated().map {
            HostFailures.Member(name: "n\($0.offset)", address: "machine", isAlive: $0.element)
        }
        for second in seconds {
            recorded = failures.update(members, recorded: recorded, at: .zero + .seconds(second))
        }
        return recorded
    }

    @Test mutating func `only a minute of uninterrupted observation confirms a failure`() {
        #expect(observe(0...50, false) == [])
        #expect(observe(51...51, true) == [])
        #expect(observe(52...100, false) == [])
        #expect(observe(200...259, false) == [])
        #expect(observe(260...260, false) == ["n0"])
    }

    @Test mutating func `a new leader keeps a failure until it hears from the node`() {
        recorded = ["n0"]
        #expect(observe(0...9, nil) == ["n0"])
        #expect(observe(10...10, true) == [])
    }

    @Test(arguments: [true, false])
    mutating func `a removal confirms the failure only of a node that is down`(isAlive: Bool) {
        #expect(observe(0...9, isAlive) == [])
        #expect(observe(10...19) == (isAlive ? [] : ["n0"]))
        #expect(observe(20...20) == [])
    }

    @Test(arguments: ["machine", "other"])
    mutating func `an unanswered removal fails a machine without other nodes`(address: String) {
        failures.recordSilentRemoval(of: "gone", address: address, at: .zero)
        #expect(observe(0...9, true) == (address == "other" ? ["gone"] : []))
        #expect(observe(10...10, true) == [])
    }

    @Test mutating func `a machine fails with its last node`() {
        #expect(observe(0...99, false, true) == [])
        #expect(observe(100...160, false, false) == ["n0", "n1"])
    }
}
