package import Primitives

/// The free space and sync latency of a node's disk.
package struct DiskFigures: Judged {
    /// A sync that takes at least this long counts as slow. Writes wait for syncs.
    package static let slow = Instant.Span.milliseconds(100)

    /// The data directory.
    package var folder: String
    /// The free and required bytes, if free space is low.
    package var shortage: (free: Int, needed: Int)?
    /// Whether the node is still running on its reserved space.
    package var hasReserve = false
    /// Whether the cluster rejects writes because of full disks.
    package var refusesWrites = false
    /// Whether the disk has been unresponsive for a long time.
    package var isStalled = false
    /// The number of syncs in the last minute, the number of slow ones, and their total duration.
    package var syncs = 0, slowSyncs = 0, took = Instant.Span.zero

    /// Creates the stats of a healthy disk.
    package init(folder: String) { self.folder = folder }

    package func findings(by witness: Witness) -> [Finding] {
        [full(witness), isStalled ? stalled(witness) : slow(witness)].compactMap { $0 }
    }

    private func full(_ witness: Witness) -> Finding? {
        guard let shortage else { return nil }
        let effect =
            hasReserve
            ? "\(witness.node) is using its reserved space; after that it leads only if no other node can."
            : """
            \(witness.node) leads only if no other node can; writes continue until a majority of the disks \
            are full.
            """
        return Finding(
            .diskFull, refusesWrites ? .critical : .warning,
            "The disk of \(witness.node) is full: \(size(shortage.free)) are free, and "
                + "\(size(shortage.needed)) are needed.",
            on: [witness.node],
            [Fact("free_bytes", shortage.free), Fact("needed_bytes", shortage.needed)],
            effect: refusesWrites
                ? """
                The cluster rejects writes that consume space (storage_full); reads and deletes still work.
                """
                : effect,
            next: "df -h \(quoted(folder))  # on \(witness.node)")
    }

    private func stalled(_ witness: Witness) -> Finding {
        Finding(
            .diskStalled, .warning, "The disk of \(witness.node) is not responding.", on: [witness.node],
            effect: "\(witness.node) can't write; commits need a quorum among the other nodes.",
            next: "dmesg -T | tail  # on \(witness.node)")
    }

    /// Requires several slow syncs, because a single one may be caused by a process pause.
    private func slow(_ witness: Witness) -> Finding? {
        guard slowSyncs >= 3, slowSyncs * 2 >= syncs else { return nil }
        let mean = Int(took.milliseconds) / syncs
        return Finding(
            .diskSlow, .warning,
            "The disk of \(witness.node) takes \(mean) ms per sync; 10 ms or less is normal.",
            on: [witness.node],
            [Fact("syncs", syncs), Fact("slow_syncs", slowSyncs), Fact("mean_ms", mean)],
            effect: "Writes take at least that long whenever this node is needed for a quorum.",
            next: "iostat -x 1 3  # on \(witness.node)")
    }
}
