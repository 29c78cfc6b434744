package import Primitives

/// Limits a replica's writes in flight by their commit latency, like a congestion window. The others wait
/// where they can be reordered and shed, instead of in the log.
package final class WriteWindow {
    package struct Load: Equatable {
        var count: Int
        var bytes: Int

        package init(count: Int, bytes: Int) {
            self.count = count
            self.bytes = bytes
        }

        fileprivate func isBelow(_ limit: Load) -> Bool { count < limit.count && bytes < limit.bytes }
    }

    static let minimum: Load = Load(count: 8, bytes: 64 << 10)
    private static let initial: Load = Load(count: 64, bytes: 128 << 10)
    private static let maxCount: Int = 16_384
    /// An underused window shrinks by this part, because the next writes may be more expensive.
    private static let decayDivisor: Int = 16
    /// The writes beyond the limit for flows that have nothing else waiting.
    private static let reservedCount: Int = 16
    /// The tolerated latency beyond two commits of an idle group.
    private static let tolerance: Instant.TimeAmount = .milliseconds(50)

    /// From this sync time, finding the baseline by trial would take longer than clients wait.
    private static let slowSync: Instant.TimeAmount = .milliseconds(150)
    private static let slowSyncGrowth: Int = 8
    /// With more bytes in flight, the writes themselves may be why the sync is slow.
    private static let maxSlowSyncBytes: Int = 2 << 20
    private static let minScannedKeys: Int = 64
    private static let maxScannedKeys: Int = 32_768
    private static let maxBulkPause: Instant.TimeAmount = .seconds(1)

    /// The window can't be smaller than one write. So a slow write that far exceeds it is followed by a
    /// pause, in which the slower followers catch up.
    private(set) var bulkResumesAt: Instant = .zero
    private(set) var limit: Load = WriteWindow.initial
    private(set) var load: Load = Load(count: 0, bytes: 0)
    /// The duration of the local log's last sync.
    package var syncTime: Instant.TimeAmount = .zero
    private(set) var lastLatency: Instant.TimeAmount = .zero
    /// The writes in flight that visit ranges of keys, whose size says nothing about their cost.
    private var scans: [UInt64: (flow: ObjectIdentifier?, keys: Int)] = [:]
    private var scannedKeys: Int = 0
    private var maxBytes: Int = .max
    private var isEnforced: Bool = true
    /// The latency that is not caused by queueing, but by the disks and the network.
    private var baseline: Instant.TimeAmount = .zero
    /// The write that is being timed, and the highest load since it was proposed.
    private var sample: (token: UInt64, start: Instant, peak: Load)?

    var isOpen: Bool { load.isBelow(limit) && load.bytes < maxBytes || !isEnforced }
    /// Whether the window needs updates.
    package var isInUse: Bool { load.bytes > 0 || !isEnforced }
    var hasRoomForScans: Bool { scannedKeys < Self.maxScannedKeys }
    var hasReserve: Bool { load.count < limit.count + Self.reservedCount }

    /// The window is not enforced while writes should fail for their own reason, such as a missing leader.
    package func update(_ load: Load, maxBytes: Int, isEnforced: Bool) {
        self.load = load
        self.maxBytes = max(1, maxBytes)
        self.isEnforced = isEnforced
        guard !isEnforced || load.count == 0 else { return }
        sample = nil
        if scannedKeys > 0 { scans = [:] }
        scannedKeys = 0
    }

    func recordScan(_ token: UInt64, of keys: Int, by flow: ObjectIdentifier?) {
        guard keys >= Self.minScannedKeys else { return }
        scans[token] = (flow, keys)
        scannedKeys += keys
    }

    /// Whether a flow must wait for its own scans.
    func isScanning(for flow: Flow) -> Bool {
        !hasRoomForScans && scans.values.contains { $0.flow == ObjectIdentifier(flow) }
    }

    /// `load` includes the new write.
    func recordProposal(_ token: UInt64, _ load: Load, at now: Instant) {
        self.load = load
        guard let peak = sample?.peak else { return sample = (token, now, load) }
        sample?.peak = Load(count: max(peak.count, load.count), bytes: max(peak.bytes, load.bytes))
    }

    package func recordOutcome(_ token: UInt64, isCommitted: Bool, at now: Instant) {
        if scannedKeys > 0 { scannedKeys -= scans.removeValue(forKey: token)?.keys ?? 0 }
        guard let (timed, start, peak) = sample, timed == token else { return }
        sample = nil
        guard isCommitted else { return }
        let latency: Instant.TimeAmount = now - start
        lastLatency = latency
        // A write waits for the sync that is running, and then for its own.
        if syncTime >= Self.slowSync, latency < syncTime * 2 + Self.tolerance,
            peak.bytes <= Self.maxSlowSyncBytes
        {
            baseline = min(latency, syncTime)
            limit.count = min(Self.maxCount, max(limit.count, peak.count * Self.slowSyncGrowth))
            limit.bytes = max(limit.bytes, peak.bytes * Self.slowSyncGrowth)
            return
        }
        if peak.bytes >= 2 * limit.bytes, latency > Self.tolerance {
            bulkResumesAt = now + min(latency * 2, Self.maxBulkPause)
        }
        adjust(latency: latency, at: peak)
    }

    private func adjust(latency: Instant.TimeAmount, at peak: Load) {
        let target: Instant.TimeAmount = baseline * 2 + Self.tolerance
        baseline = min(baseline, latency)
        guard latency > target else {
            // The window doubles while less than half of the tolerance is used.
            let divisor: Int = latency - baseline * 2 < target - latency ? 1 : 4
            func next(_ current: Int, used: Int, initial: Int) -> Int {
                if used >= current { return current + current / divisor }
                let isUnderused: Bool = current > max(initial, 4 * used)
                return isUnderused ? current - current / Self.decayDivisor : current
            }
            limit = Load(
                count: min(Self.maxCount, next(limit.count, used: peak.count, initial: Self.initial.count)),
                bytes: next(limit.bytes, used: peak.bytes, initial: Self.initial.bytes))
            return
        }
        guard !peak.isBelow(Self.minimum) else { return baseline = latency }
        guard limit != Self.minimum else {
            // A smaller window would not help, so this latency becomes the target.
            baseline = Instant.TimeAmount(nanoseconds: latency.nanoseconds / 2)
            return
        }
        let quarters: Int = latency > target * 2 ? 2 : 3
        limit.count = max(Self.minimum.count, min(limit.count, peak.count) * quarters / 4)
        limit.bytes = max(Self.minimum.bytes, min(limit.bytes, peak.bytes) * quarters / 4)
    }
}
