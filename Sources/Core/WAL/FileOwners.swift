// Classes that close files when they are released. A generic noncopyable struct can't do that: with
// optimization, Swift 6.3 omits its `deinit` when unspecialized code destroys it.

/// One open file.
final class OwnedFile<D: Disk> {
    let file: DiskFile
    let disk: D

    init(_ file: DiskFile, on disk: D) {
        self.file = file
        self.disk = disk
    }

    deinit { disk.close(file) }
}

extension OwnedFile: Sendable where D: Sendable {}

/// The files of a ``WriteAheadLog``.
final class LogFiles<D: Disk> {
    var directory: SegmentDirectory<D>
    /// The segments on disk, oldest first; never empty in an open log.
    var segments: [Segment]

    init(_ segments: [Segment], in directory: SegmentDirectory<D>) {
        self.directory = directory
        self.segments = segments
    }

    deinit {
        for segment in segments where segment.isOpen { directory.disk.close(segment.file) }
        if let work = directory.preparing { directory.disk.close(work.file) }
        if let file = directory.extents.file { directory.disk.close(file) }
    }
}

// The only reference is in a noncopyable log, which changes the files only in its mutating methods.
extension LogFiles: @unchecked Sendable where D: Sendable {}
