import Primitives

/// A simulated host, and the faults that it has.
final class Machine {
    /// 127.77.0.0, so that a process without the preloaded library could reach no other host.
    private static let network: UInt32 = 0x7f4d_0000
    static let usualSyncLatency: Instant.TimeAmount = .milliseconds(1)

    let number: Int
    /// The node's process; nil while it is stopped.
    var server: SimulatedProcess?
    var dataDirectory: String
    var diskCapacity: Int = 4 << 30
    var syncLatency: Instant.TimeAmount = Machine.usualSyncLatency
    var clockError: Instant.TimeAmount = .zero
    var pausedUntil: Instant = .zero
    /// The numbers of the machines with which this one can't communicate.
    var unreachable: Set<Int> = []

    init(number: Int) {
        self.number = number
        dataDirectory = "volume-\(number)"
    }

    var name: String { "n\(number)" }
    var address: UInt32 { Self.network + UInt32(number) }
    var host: String { "127.77.0.\(number)" }

    func reaches(_ other: Machine) -> Bool {
        !unreachable.contains(other.number) && !other.unreachable.contains(number)
    }
}
