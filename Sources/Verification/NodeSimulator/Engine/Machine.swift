import Primitives

/// A simulated host, and the faults that it has.
final class Machine {
    /// 127.77.0.0, so that a process without the preloaded library could reach no other host.
    private static let network: UInt32 = 0x7f4d_0000

    let number: Int
    /// The machine whose address this one has.
    var addressNumber: Int
    var zone: String?
    /// The node's process; nil while it is stopped.
    var server: SimulatedProcess?
    let disk: Volume
    var dataDirectory: String
    var lostDisks: Int = 0
    var diskCapacity: Int = 4 << 30
    var syncLatency: Instant.TimeAmount
    /// Replaces `syncLatency` for the log of `default`, so that the syncs of other files can overtake it.
    var rootLogLatency: Instant.TimeAmount?
    /// Unless it is zero, processes run only at multiples of this period, as under a CPU quota.
    private let schedulingPeriod: Instant.TimeAmount
    var clockError: Instant.TimeAmount = .zero
    var pausedUntil: Instant = .zero
    /// The numbers of the machines with which this one can't communicate.
    var unreachable: Set<Int> = []
    /// The machines whose packets do not arrive here. Datagrams still travel in the other direction.
    var unheard: Set<Int> = []

    init(number: Int, in directory: String, schedulingPeriod: Instant.TimeAmount = .zero) throws {
        self.schedulingPeriod = schedulingPeriod
        // Otherwise every sync would take a whole period.
        syncLatency = schedulingPeriod == .zero ? .milliseconds(1) : Instant.TimeAmount(nanoseconds: 1)
        self.number = number
        addressNumber = number
        disk = try Volume("volume-\(number)", in: directory)
        dataDirectory = disk.name + "/data"
    }

    var name: String { "n\(number)" }
    var address: UInt32 { Self.network + UInt32(addressNumber) }
    var host: String { "127.77.0.\(addressNumber)" }

    /// Returns when a process runs that becomes runnable at `time`.
    func nextTurn(at time: Instant) -> Instant {
        let earliest: Instant = max(time, pausedUntil)
        let period: Int64 = schedulingPeriod.nanoseconds
        guard earliest != .never, period > 0 else { return earliest }
        return Instant(nanoseconds: (earliest.nanoseconds + period - 1) / period * period)
    }

    func isRootLog(_ inode: UInt64) -> Bool {
        disk.name(of: inode, in: dataDirectory + "/log")?.hasSuffix(".log") == true
    }

    func syncLatency(of inode: UInt64?) -> Instant.TimeAmount {
        guard let rootLogLatency, let inode, isRootLog(inode) else { return syncLatency }
        return rootLogLatency
    }

    func reaches(_ other: Machine) -> Bool { hears(other) && other.hears(self) }

    func hears(_ other: Machine) -> Bool {
        !unheard.contains(other.number) && !unreachable.contains(other.number)
            && !other.unreachable.contains(number)
    }
}
