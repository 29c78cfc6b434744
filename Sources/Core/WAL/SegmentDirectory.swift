// Manages the files in the log directory. A new segment is made from a preallocated (spare) file, and a
// compacted segment is recycled as a spare.

import Consensus
import Primitives

/// A segment that is on disk.
struct Segment {
    let sequence: UInt64
    /// Only the newest segment stays open, so that a long log needs no more descriptors than a short one.
    private(set) var file: DiskFile
    /// The file's length.
    private(set) var size: Int
    /// The log's last position when this segment was started.
    let base: LogPosition
    private(set) var isOpen: Bool = true

    mutating func open(on disk: some Disk) throws(DiskError) {
        guard !isOpen else { return }
        file = try disk.open(file.path)
        isOpen = true
    }

    /// Frees the unused end of a segment whose successor is durable.
    mutating func truncate(to length: Int, on disk: some Disk) throws(DiskError) {
        guard length < size else { return }
        try open(on: disk)
        defer { close(on: disk) }
        try disk.truncate(file, to: length)
        size = length
    }

    mutating func close(on disk: some Disk) {
        if isOpen { disk.close(file) }
        isOpen = false
    }
}

/// Creates, names and recycles segment files.
struct SegmentDirectory<D: Disk> {
    /// A spare segment file that is being preallocated.
    struct Preparing {
        var file: DiskFile
        var written = 0
    }

    /// Linux caches a write as one folio, and every later write and sync within it walks all its blocks.
    private static var zeroFillBytes: Int { 16 << 10 }

    let disk: D
    let directory: String
    private(set) var limits: Limits
    /// Paths of files of the right size that are ready to become segments.
    private(set) var spares: [String] = []
    private(set) var preparing: Preparing?
    private(set) var extents: ExtentWriter
    private var nextSpare: UInt64 = 1

    init(disk: D, directory: String, limits: Limits, extents: ExtentWriter) {
        self.extents = extents
        self.disk = disk
        self.directory = directory
        self.limits = limits
    }

    static func segmentName(_ sequence: UInt64) -> String { hexadecimal(sequence, digits: 16) + ".log" }

    /// The number in a name made of 16 lower-case hexadecimal digits and `suffix`.
    static func number(in name: String, suffix: String) -> UInt64? {
        guard name.utf8.count == 16 + suffix.utf8.count, name.hasSuffix(suffix),
            name.utf8.prefix(16).allSatisfy({ (48...57).contains($0) || (97...102).contains($0) })
        else { return nil }
        // Reject numbers of 2^62 or more, because no real log file has one.
        return UInt64(name.prefix(16), radix: 16).flatMap { $0 < 1 << 62 ? $0 : nil }
    }

    func path(_ name: String) -> String { directory + "/" + name }

    /// Removes temporary files left by a crash, and collects the preallocated (spare) segment files.
    mutating func cleanUp(_ names: [String]) throws(DiskError) {
        for name in names.sorted() {
            if name.hasSuffix(".tmp") {
                try disk.remove(path(name))
            } else if let number = Self.number(in: name, suffix: ".spare") {
                nextSpare = max(nextSpare, number + 1)
                let file = try disk.open(path(name))
                defer { disk.close(file) }
                if try disk.size(of: file) == limits.segmentBytes && spares.count < limits.spareSegments {
                    spares.append(path(name))
                } else {
                    try disk.remove(path(name))
                }
            }
        }
    }

    /// Writes a batch and its trailer, without a sync. In this order, a killed process leaves no trailer
    /// without its batch.
    mutating func write(_ batch: Batch, to file: DiskFile) throws(DiskError) {
        try extents.open(on: disk)
        try disk.write(batch.bytes, to: file, at: batch.offset)
        try extents.writeTrailer(for: batch, to: file, on: disk)
    }

    /// Records in the extent file that the newest segment is durable up to `end`.
    mutating func recordDurable(_ sequence: UInt64, end: Int) throws(DiskError) {
        try extents.recordDurable(sequence, end: end, on: disk)
    }

    /// Creates a segment with its first batch: writes a temporary file, syncs it, renames it and syncs the
    /// directory.
    ///
    /// If it throws because the disk is full, nothing has changed and it may be retried.
    mutating func createSegment(_ batch: Batch) throws(DiskError) -> Segment {
        try extents.open(on: disk)
        let target = path(Self.segmentName(batch.sequence))
        let usual = batch.capacity == limits.segmentBytes
        let spare = usual ? spares.last : nil
        let unfinished = usual && spare == nil ? preparing?.file : nil
        let source = spare ?? unfinished?.path ?? path("segment.tmp")
        var file: DiskFile?
        do throws(DiskError) {
            let opened: DiskFile
            if let unfinished {
                opened = unfinished
            } else {
                opened = spare == nil ? try disk.create(source) : try disk.open(source)
                file = opened
                if spare == nil { try disk.allocate(opened, count: batch.capacity) }
            }
            try write(batch, to: opened)
            try disk.sync(opened)
            try disk.rename(source, to: target)
            if spare != nil { spares.removeLast() }
            if unfinished != nil { preparing = nil }
            let segment = Segment(
                sequence: batch.sequence, file: DiskFile(number: opened.number, path: target),
                size: batch.capacity, base: batch.base)
            if isPlanted(.doesNotSyncFolder) { return segment }
            try disk.syncDirectory(directory)
            return segment
        } catch {
            if let file {
                disk.close(file)
                // Free the space. If the removal fails, the next startup removes the file.
                if spare == nil && error.isNoSpace { try? disk.remove(source) }
            }
            throw error
        }
    }

    /// Keeps an unneeded segment's file for reuse as a spare, or removes it. The caller must then sync the
    /// directory.
    mutating func recycle(_ segment: Segment) throws(DiskError) {
        if segment.isOpen { disk.close(segment.file) }
        if segment.size == limits.segmentBytes && spares.count < limits.spareSegments {
            let spare = path(hexadecimal(nextSpare, digits: 16) + ".spare")
            nextSpare += 1
            do {
                try disk.rename(segment.file.path, to: spare)
                spares.append(spare)
                return
            } catch {
                guard error.isNoSpace else { throw error }
            }
        }
        try disk.remove(segment.file.path)
    }

    /// Writes the next chunk of zeros to preallocate a spare segment file. Returns true when the file is
    /// ready.
    mutating func prepareSlice() throws(DiskError) -> Bool {
        if !spares.isEmpty {
            try abandonPreparing()
            return true
        }
        if preparing == nil { try startPreparing() }
        guard var work = preparing else { return false }
        if work.written < limits.segmentBytes {
            let count = min(limits.spareSliceBytes, limits.segmentBytes - work.written)
            for start in stride(from: 0, to: count, by: Self.zeroFillBytes) {
                let zeros: [UInt8] = [UInt8](repeating: 0, count: min(Self.zeroFillBytes, count - start))
                try disk.write(zeros, to: work.file, at: work.written + start)
            }
            try disk.sync(work.file)
            work.written += count
            preparing = work
            return false
        }
        let spare = path(hexadecimal(nextSpare, digits: 16) + ".spare")
        try disk.rename(work.file.path, to: spare)
        nextSpare += 1
        disk.close(work.file)
        preparing = nil
        spares.append(spare)
        try disk.syncDirectory(directory)
        return true
    }

    private mutating func startPreparing() throws(DiskError) {
        let file = try disk.create(path("spare.tmp"))
        do {
            try disk.allocate(file, count: limits.segmentBytes)
        } catch {
            disk.close(file)
            try? disk.remove(file.path)
            throw error
        }
        preparing = Preparing(file: file)
    }

    /// Changes the size of future segments, and removes the spares of the previous size.
    mutating func setSegmentBytes(_ bytes: Int) throws(DiskError) {
        guard bytes != limits.segmentBytes else { return }
        try abandonPreparing()
        while let spare = spares.popLast() { try disk.remove(spare) }
        limits.segmentBytes = bytes
    }

    /// Discards a partly preallocated spare segment file and frees its space.
    mutating func abandonPreparing() throws(DiskError) {
        guard let work = preparing else { return }
        preparing = nil
        disk.close(work.file)
        try disk.remove(work.file.path)
    }
}

extension SegmentDirectory: Sendable where D: Sendable {}
