// A checkpoint can become corrupt on disk while the node runs. The state in memory is fine, but peers would
// fetch and reject that checkpoint forever, so its checksums are verified as it is served.

import Consensus
import Primitives
import Store

/// Tracks the verification of each checkpoint transfer, and which checkpoints are corrupt.
struct ServedCheckpoints: Sendable {
    /// The maximum number of checkpoint transfers verified at a time. Beyond it, the oldest transfers are
    /// verified only by the receiving peers.
    static let transferLimit = 16
    /// The minimum time between two reports of a corrupt checkpoint. Each report triggers a new checkpoint,
    /// so the interval doubles each time to spare a failing disk.
    static let minReportInterval = Instant.TimeAmount.seconds(10)
    /// The maximum time between two corruption reports.
    static let maxReportInterval = Instant.TimeAmount.seconds(300)

    private struct Transfer: Sendable {
        var position: LogPosition
        var total: UInt64
        var inspector = CheckpointInspector()
    }

    /// The transfers being verified, oldest first.
    private var transfers: [Transfer] = []
    private var damages: [(position: LogPosition, reason: String)] = []
    private var nextReport = Instant.zero
    private var reportInterval = minReportInterval

    /// Whether a checkpoint was found corrupt and has not been rewritten since.
    func isDamaged(_ position: LogPosition) -> Bool { damages.contains { $0.position == position } }

    /// Verifies bytes read for a peer at `offset` of a checkpoint of `total` bytes. Returns false if they are
    /// corrupt. Only transfers that read sequentially from the start are verified.
    mutating func verify(
        _ bytes: [UInt8], of position: LogPosition, at offset: UInt64, total: UInt64
    ) -> Bool {
        let known = transfers.firstIndex {
            $0.position == position && $0.total == total && $0.inspector.count == offset
        }
        var transfer = Transfer(position: position, total: total)
        if let known {
            transfer = transfers.remove(at: known)
        } else if offset > 0 {
            return true
        }
        do throws(CheckpointError) {
            try transfer.inspector.receive(bytes)
            guard transfer.inspector.count >= total else {
                if transfers.count == Self.transferLimit { transfers.removeFirst() }
                transfers.append(transfer)
                return true
            }
            try transfer.inspector.finish()
            // The whole checkpoint was valid, so reset the backoff between corruption reports.
            reportInterval = Self.minReportInterval
            return true
        } catch {
            markDamaged(of: position, "\(error)")
            return false
        }
    }

    /// Marks a checkpoint as corrupt.
    mutating func markDamaged(of position: LogPosition, _ reason: String) {
        transfers.removeAll { $0.position == position }
        if !isDamaged(position) { damages.append((position, reason)) }
    }

    /// Returns the reason why a checkpoint is corrupt, if a report is due.
    mutating func report(_ position: LogPosition, at now: Instant) -> String? {
        guard let damage = damages.first(where: { $0.position == position }), now >= nextReport else {
            return nil
        }
        nextReport = now + reportInterval
        reportInterval = min(reportInterval * 2, Self.maxReportInterval)
        return damage.reason
    }

    /// Records that a new checkpoint was written and the corrupt ones were removed.
    mutating func replaced() {
        damages.removeAll()
        transfers.removeAll()
    }

    /// Records that this checkpoint was rewritten.
    mutating func replaced(_ position: LogPosition) {
        damages.removeAll { $0.position == position }
        transfers.removeAll { $0.position == position }
    }
}
