package import Primitives

/// How a node's disk does.
package struct DiskFigures: Judged {
    /// So long a sync takes that is called slow: writes wait for it.
    package static let slow = Instant.Span.milliseconds(100)

    /// Where the data lies.
    package var folder: String
    /// The bytes that are free and needed, if there is too little.
    package var shortage: (free: Int, needed: Int)?
    /// Whether the node still goes on with what it holds back.
    package var hasReserve = false
    /// Whether the cluster refuses writes because of full disks.
    package var refusesWrites = false
    /// Whether the disk has not answered for long.
    package var isStalled = false
    /// The syncs of the last minute, how many of them were slow, and how long all of them took.
    package var syncs = 0, slowSyncs = 0, took = Instant.Span.zero

    /// A disk that is well.
    package init(folder: String) { self.folder = folder }

    package func findings(by witness: Witness) -> [Finding] {
        [full(witness), isStalled ? stalled(witness) : slow(witness)].compactMap { $0 }
    }

    private func full(_ witness: Witness) -> Finding? {
        guard let shortage else { return nil }
        let effect =
            hasReserve
            ? "\(witness.node) goes on in room that it had set aside; then it leads only if no other can."
            : "\(witness.node) leads only if no other node can; writes go on until most disks are full."
        return Finding(
            .diskFull, refusesWrites ? .critical : .warning,
            "The disk of \(witness.node) is full: \(size(shortage.free)) are free, and "
                + "\(size(shortage.needed)) are needed.",
            on: [witness.node],
            [Fact("free_bytes", shortage.free), Fact("needed_bytes", shortage.needed)],
            effect: refusesWrites
                ? "The cluster refuses writes that need room (storage_full); reads and deletions go on."
                : effect,
            next: "df -h \(quoted(folder))  # on \(witness.node)")
    }

    private func stalled(_ witness: Witness) -> Finding {
        Finding(
            .diskStalled, .warning, "The disk of \(witness.node) does not answer.", on: [witness.node],
            effect: "Nothing is written on \(witness.node); writes need most of the other nodes.",
            next: "dmesg -T | tail  # on \(witness.node)")
    }

    /// One that was slow among many may have come of a pause.
    private func slow(_ witness: Witness) -> Finding? {
        guard slowSyncs >= 3, slowSyncs * 2 >= syncs else { return nil }
        let mean = Int(took.milliseconds) / syncs
        return Finding(
            .diskSlow, .warning,
            "The disk of \(witness.node) takes \(mean) ms for a sync; 10 ms or less are usual.",
            on: [witness.node],
            [Fact("syncs", syncs), Fact("slow_syncs", slowSyncs), Fact("mean_ms", mean)],
            effect: "A write waits for the disks of a majority: it takes that long if this one is needed.",
            next: "iostat -x 1 3  # on \(witness.node)")
    }
}
