package import Primitives

/// The free space and sync latency of a node's disk.
package struct DiskStats: DiagnosticCheck {
    /// A sync that takes at least this long counts as slow. Writes wait for syncs.
    package static let slow = Instant.TimeAmount.milliseconds(100)

    /// The data directory.
    package var directory: String
    package var namespaces: NamespaceSizes = NamespaceSizes()
    /// The free and required bytes, if free space is low.
    package var shortage: (free: Int, needed: Int)?
    /// Whether the node is low on disk space but has not yet used up the space that it reserved for that
    /// case.
    package var hasReserve = false
    /// Whether the cluster rejects writes because of full disks.
    package var rejectsWrites = false
    /// Whether the disk has been unresponsive for a long time.
    package var isStalled = false
    /// The number of syncs in the last minute, the number of slow ones, and their total duration.
    package var syncs = 0, slowSyncs = 0, totalSyncTime = Instant.TimeAmount.zero

    /// Creates the stats of a healthy disk.
    package init(directory: String) { self.directory = directory }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [fullFinding(reporter), isStalled ? stalledFinding(reporter) : slowFinding(reporter)].compactMap {
            $0
        }
    }

    private func fullFinding(_ reporter: ReportingNode) -> Finding? {
        guard let shortage else { return nil }
        let effect =
            hasReserve
            ? """
            \(reporter.node) is using its reserved disk space. Once that is used up, the node acts as \
            leader only if no other node can.
            """
            : """
            \(reporter.node) acts as leader only if no other node can. Writes continue until a \
            majority of the nodes' disks are full.
            """
        return Finding(
            .diskFull, rejectsWrites ? .critical : .warning,
            "The disk of \(reporter.node) is full: \(formatBytes(shortage.free)) are free, and "
                + "\(formatBytes(shortage.needed)) are needed." + namespaces.sentence,
            on: [reporter.node],
            [Evidence("free_bytes", shortage.free), Evidence("needed_bytes", shortage.needed)]
                + namespaces.evidence,
            effect: rejectsWrites
                ? """
                \(namespaces.rejection) writes that consume space (storage_full); reads and deletes \
                still work.
                """
                : effect,
            next: "df -h \(shellQuoted(directory))  # on \(reporter.node)")
    }

    private func stalledFinding(_ reporter: ReportingNode) -> Finding {
        Finding(
            .diskStalled, .warning, "The disk of \(reporter.node) is not responding.", on: [reporter.node],
            effect: "\(reporter.node) can't write; commits need a quorum among the other nodes.",
            next: "dmesg -T | tail  # on \(reporter.node)")
    }

    /// Returns a finding if the disk is slow. Several slow syncs are required, because a single one may be
    /// caused by a process pause.
    private func slowFinding(_ reporter: ReportingNode) -> Finding? {
        guard slowSyncs >= 3, slowSyncs * 2 >= syncs else { return nil }
        let mean = Int(totalSyncTime.milliseconds) / syncs
        return Finding(
            .diskSlow, .warning,
            "The disk of \(reporter.node) takes \(mean) ms per sync; 10 ms or less is normal.",
            on: [reporter.node],
            [Evidence("syncs", syncs), Evidence("slow_syncs", slowSyncs), Evidence("mean_ms", mean)],
            effect: "Each write takes at least one such disk sync whenever this node is needed for a quorum.",
            next: "iostat -x 1 3  # on \(reporter.node)")
    }
}
