/// The log's size limits.
public struct Limits: Sendable, Equatable {
    /// The size of a segment file, in bytes: a multiple of 512, at least 4 KiB, at most 1 GiB.
    public var segmentBytes: Int
    /// The maximum number of compacted segment files kept for reuse (spares). The rest are removed.
    public var spareSegments: Int
    /// The number of zero bytes that ``WriteAheadLog/prepareSpare()`` writes per call.
    public var spareSliceBytes: Int
    /// The distance in bytes between the points of the log's sparse offset index. It bounds how far a read
    /// must scan to find an entry.
    public var markSpacing: Int
    /// The size of one file read, in bytes.
    public var readBytes: Int

    /// Creates limits. The defaults are for production.
    public init(
        segmentBytes: Int = 64 << 20, spareSegments: Int = 2, spareSliceBytes: Int = 256 << 10,
        markSpacing: Int = 16 << 10, readBytes: Int = 256 << 10
    ) {
        precondition(segmentBytes >= 4096 && segmentBytes <= 1 << 30 && segmentBytes % 512 == 0)
        precondition(spareSegments >= 1 && spareSliceBytes >= 512 && markSpacing >= 0 && readBytes >= 512)
        self.segmentBytes = segmentBytes
        self.spareSegments = spareSegments
        self.spareSliceBytes = spareSliceBytes
        self.markSpacing = markSpacing
        self.readBytes = readBytes
    }
}
