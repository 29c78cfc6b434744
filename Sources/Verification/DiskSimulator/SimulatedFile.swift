// A simulated file stores its contents as seen through the page cache, plus the on-disk contents of only
// those sectors that differ. Syncs and crashes are then cheap, because they touch only the differing sectors.

import Primitives

/// A file's contents, in the cache and on disk.
struct SimulatedFile: Sendable {
    static let sectorBytes = 512
    /// The unit of space allocation.
    static let blockBytes = 4096

    /// The on-disk contents of a sector that differs from the cache: `count` bytes at offset `start` in the
    /// file's `savedBytes` (or `olderBytes`), followed by zeros.
    struct SavedSector: Sendable {
        var sector: Int32
        var start: Int32
        var count: Int32
    }

    /// The state of a sector.
    struct SectorFlags: OptionSet, Sendable {
        let rawValue: UInt8
        /// The disk differs from the cache, and a ``SavedSector`` holds the on-disk contents.
        static let differs = SectorFlags(rawValue: 1)
        /// The sector was written since the last sync.
        static let written = SectorFlags(rawValue: 2)
        /// The sector differs from the disk but the cache wrongly treats it as clean, so no sync will write
        /// it. Always set together with `differs`.
        static let detached = SectorFlags(rawValue: 4)
    }

    /// The cached contents.
    private(set) var bytes: [UInt8] = []
    /// The size at the last sync.
    private(set) var durableSize = 0
    /// The smallest size since the last sync.
    private var lowestSize = 0
    /// The flags of each sector that exists in the cache or on disk.
    private var flags: [SectorFlags] = []
    /// The on-disk contents of each sector whose cached contents differ from the disk.
    private(set) var saved: [SavedSector] = []
    private var savedBytes: [UInt8] = []
    /// The previous contents of the sectors that the last sync overwrote, kept to simulate stale reads.
    private var older: [SavedSector] = []
    private var olderBytes: [UInt8] = []
    /// Whether any sector is detached: it differs from the disk, but the cache wrongly treats it as clean.
    private(set) var hasDetached = false
    private var unreadable: [Int32] = []

    // File system metadata.

    /// The file's path, or its last path if it has been unlinked.
    var path = ""
    var kind = FileKinds.others
    /// Whether the file has a directory entry in the cache.
    var isLinked = false
    /// Whether the next sync throws the delayed error of an earlier sync that appeared to succeed.
    var hasLateError = false
    /// Whether this slot in the file table is free.
    var isFree = false

    init(_ bytes: [UInt8] = []) {
        self.bytes = bytes
        durableSize = bytes.count
        lowestSize = bytes.count
        flags = [SectorFlags](repeating: [], count: Self.sectors(bytes.count))
    }

    static func sectors(_ count: Int) -> Int { (count + sectorBytes - 1) / sectorBytes }

    /// The space that the file uses on disk.
    @inline(__always)
    var space: Int { Self.space(bytes.count) }

    static func space(_ count: Int) -> Int { (count + blockBytes - 1) & ~(blockBytes - 1) }

    /// Whether a power failure could change the file.
    @inline(__always)
    var hasUnsyncedChanges: Bool { !saved.isEmpty || durableSize != bytes.count }

    // MARK: - Reading and writing

    // Inlined, so that calling it on an element of the file table does not copy the whole value.

    @inline(__always)
    func read(at offset: Int, into buffer: inout [UInt8]) -> Int {
        guard offset < bytes.count else { return 0 }
        let count = min(buffer.count, bytes.count - offset)
        copyBytes(bytes, from: offset, count: count, to: &buffer, at: 0)
        return count
    }

    /// Writes the first `count` bytes of `new`.
    mutating func write(_ new: [UInt8], count: Int, at offset: Int) {
        guard count > 0 else { return }
        let end = offset + count
        mark(offset / Self.sectorBytes, through: (end - 1) / Self.sectorBytes)
        if bytes.count < end { bytes.append(contentsOf: repeatElement(0, count: end - bytes.count)) }
        copyBytes(new, from: 0, count: count, to: &bytes, at: offset)
    }

    /// Extends the file to at least `count` bytes.
    mutating func extend(to count: Int) {
        guard bytes.count < count else { return }
        bytes.append(contentsOf: repeatElement(0, count: count - bytes.count))
        growFlags(Self.sectors(count))
    }

    mutating func truncate(to length: Int = 0) {
        save(Self.sectors(length), through: Self.sectors(bytes.count) - 1, marking: [])
        bytes.removeLast(bytes.count - length)
        unreadable.removeAll { $0 >= Self.sectors(length) }
        lowestSize = min(lowestSize, length)
    }

    private mutating func growFlags(_ count: Int) {
        if flags.count < count { flags.append(contentsOf: repeatElement([], count: count - flags.count)) }
    }

    private mutating func mark(_ first: Int, through last: Int) {
        growFlags(last + 1)
        save(first, through: last, marking: .written)
        if !unreadable.isEmpty { unreadable.removeAll { (first...last).contains(Int($0)) } }
    }

    /// Before these sectors are modified in the cache, saves their on-disk contents (unless already saved),
    /// and adds `mark` to their flags.
    private mutating func save(_ first: Int, through last: Int, marking mark: SectorFlags) {
        var sector = first
        while sector <= last {
            if flags[sector].contains(.differs) {
                flags[sector] = mark.union(.differs)
                sector += 1
                continue
            }
            var end = sector
            while end <= last && !flags[end].contains(.differs) {
                flags[end] = mark.union(.differs)
                end += 1
            }
            let from = sector * Self.sectorBytes
            let upTo = min(end * Self.sectorBytes, max(from, durableSize))
            var start = savedBytes.count
            if upTo > from { savedBytes.append(contentsOf: bytes[from..<upTo]) }
            while sector < end {
                let count = max(0, min(Self.sectorBytes, upTo - sector * Self.sectorBytes))
                saved.append(SavedSector(sector: Int32(sector), start: Int32(start), count: Int32(count)))
                start += count
                sector += 1
            }
        }
    }

    // MARK: - Syncing

    /// Makes the cached contents durable, except for the sectors that the cache wrongly treats as clean
    /// (detached).
    mutating func flush() {
        if hasDetached {
            keepSaved { _, mark in mark.contains(.detached) }
        } else {
            for entry in saved { flags[Int(entry.sector)] = [] }
            swap(&saved, &older)
            swap(&savedBytes, &olderBytes)
            discardSaved()
        }
        durableSize = bytes.count
        lowestSize = bytes.count
    }

    /// Makes a random subset of the unsynced sectors durable, and possibly the file size. If `fails` is set,
    /// at least one sector is not flushed, and the cache wrongly marks the unflushed sectors as clean.
    mutating func flushSome(using random: inout SeededRandom, fails: Bool) {
        let written = saved.count { flags[Int($0.sector)] == [.differs, .written] }
        guard written > 0 || durableSize != bytes.count else { return }
        let forcedLoss = fails && written > 0 ? Int(random.next(below: UInt64(written))) : -1
        var number = -1
        keepSaved { _, mark in
            guard mark == [.differs, .written] else { return true }
            number += 1
            return number == forcedLoss || random.next(below: 2) == 0
        }
        if fails { detachWritten() }
        if random.next(below: 2) == 0 && lowestSize == min(durableSize, bytes.count) {
            durableSize = bytes.count
            lowestSize = bytes.count
        }
    }

    /// A sync that reports success and does nothing.
    mutating func flushNothing() {
        detachWritten()
        keepSaved { _, mark in mark.contains(.detached) }
        durableSize = bytes.count
        lowestSize = bytes.count
    }

    private mutating func detachWritten() {
        for entry in saved where flags[Int(entry.sector)] == [.differs, .written] {
            flags[Int(entry.sector)] = [.differs, .detached]
            hasDetached = true
        }
    }

    /// Makes sectors durable by discarding their saved on-disk contents, so that the cached contents count as
    /// on disk. Sectors for which `isKept` returns true stay unsynced.
    private mutating func keepSaved(_ isKept: (SavedSector, SectorFlags) -> Bool) {
        var kept: [SavedSector] = []
        hasDetached = false
        for entry in saved {
            let mark = flags[Int(entry.sector)]
            if isKept(entry, mark) {
                kept.append(entry)
                if mark.contains(.detached) { hasDetached = true }
            } else {
                flags[Int(entry.sector)] = []
            }
        }
        saved = kept
        // `savedBytes` still holds the bytes of discarded sectors, and may never be emptied if some sectors
        // never get synced. Compact it before it grows too large.
        if savedBytes.count > 2 * Self.sectorBytes * (kept.count + 32) || kept.isEmpty { compactSaved() }
    }

    private mutating func compactSaved() {
        let all = savedBytes
        savedBytes.removeAll(keepingCapacity: true)
        for index in saved.indices {
            let (start, count) = (Int(saved[index].start), Int(saved[index].count))
            saved[index].start = Int32(savedBytes.count)
            savedBytes += all[start..<start + count]
        }
    }

    private mutating func discardSaved() {
        saved.removeAll(keepingCapacity: true)
        savedBytes.removeAll(keepingCapacity: true)
    }

    /// Reverts the sectors that the cache wrongly treats as clean (detached) to their on-disk contents.
    mutating func dropClean() {
        guard hasDetached else { return }
        for entry in saved where flags[Int(entry.sector)].contains(.detached) { revert(entry) }
        keepSaved { _, mark in !mark.contains(.detached) }
    }

    // MARK: - Data loss

    /// Reverts the file to its state at the last sync.
    mutating func revertAll() {
        resize(to: durableSize)
        for entry in saved { revert(entry) }
        settle()
    }

    /// Simulates a power failure.
    mutating func crash(_ model: inout CrashModel) {
        hasLateError = false
        guard hasUnsyncedChanges else { return }
        if durableSize != bytes.count || lowestSize != bytes.count {
            resize(to: model.size(durable: durableSize, cached: bytes.count, lowest: lowestSize))
        }
        for entry in saved where Int(entry.sector) * Self.sectorBytes < bytes.count {
            guard flags[Int(entry.sector)].contains(.written) else {
                revert(entry)
                continue
            }
            switch model.nextSectorOutcome() {
            case .kept: break
            case .lost: revert(entry)
            case .garbled:
                let span = range(of: entry)
                let new = Array(bytes[span])
                revert(entry)
                let garbage = model.garbled(old: Array(bytes[span]), new: new)
                copyBytes(garbage, from: 0, count: garbage.count, to: &bytes, at: span.lowerBound)
            }
        }
        settle()
    }

    /// Makes the cached contents the durable contents.
    private mutating func settle() {
        discardSaved()
        older.removeAll()
        olderBytes.removeAll()
        hasDetached = false
        flags = [SectorFlags](repeating: [], count: Self.sectors(bytes.count))
        durableSize = bytes.count
        lowestSize = bytes.count
    }

    private mutating func resize(to count: Int) {
        if count < bytes.count { bytes.removeLast(bytes.count - count) }
        if count > bytes.count { bytes.append(contentsOf: repeatElement(0, count: count - bytes.count)) }
    }

    /// Returns the range of cached bytes in an entry's sector.
    private func range(of entry: SavedSector) -> Range<Int> {
        let start = min(Int(entry.sector) * Self.sectorBytes, bytes.count)
        return start..<min(start + Self.sectorBytes, bytes.count)
    }

    private mutating func revert(_ entry: SavedSector) {
        let span = range(of: entry)
        let count = min(Int(entry.count), span.count)
        copyBytes(savedBytes, from: Int(entry.start), count: count, to: &bytes, at: span.lowerBound)
        for rest in span.lowerBound + count..<max(span.upperBound, span.lowerBound + count) {
            bytes[rest] = 0
        }
    }

    // MARK: - Damage

    /// Makes a write to this range never reach the disk.
    mutating func lose(_ written: Range<Int>) {
        for sector in sectors(of: written) { flags[sector] = [.differs, .detached] }
        hasDetached = true
    }

    /// Makes a write to this range land in other sectors on disk, beginning with sector `start`.
    mutating func misdirect(_ written: Range<Int>, to start: Int) {
        let sectors = sectors(of: written)
        lose(written)
        for (number, sector) in sectors.enumerated() {
            let from = sector * Self.sectorBytes
            let content = Array(bytes[from..<min(from + Self.sectorBytes, bytes.count)])
            replaceOnDisk(of: start + number, by: content)
        }
    }

    private mutating func replaceOnDisk(of sector: Int, by content: [UInt8]) {
        let entry = SavedSector(
            sector: Int32(sector), start: Int32(savedBytes.count), count: Int32(content.count))
        savedBytes += content
        if flags[sector].contains(.differs) {
            guard let index = saved.firstIndex(where: { $0.sector == entry.sector }) else { return }
            saved[index] = entry
        } else {
            saved.append(entry)
            flags[sector] = [.differs, .detached]
            hasDetached = true
        }
    }

    /// Flips a bit on disk.
    mutating func flip(bit: Int, ofByte offset: Int) {
        let sector = offset / Self.sectorBytes
        guard flags[sector].contains(.differs) else {
            bytes[offset] ^= 1 << UInt8(bit)
            return
        }
        guard let entry = saved.first(where: { $0.sector == Int32(sector) }) else { return }
        let sectorOffset = offset - sector * Self.sectorBytes
        if sectorOffset < Int(entry.count) { savedBytes[Int(entry.start) + sectorOffset] ^= 1 << UInt8(bit) }
    }

    /// Durably replaces the contents.
    mutating func replace(by new: [UInt8]) {
        bytes = new
        unreadable = []
        settle()
    }

    @inline(__always)
    var hasUnreadable: Bool { !unreadable.isEmpty }

    mutating func makeUnreadable(_ sector: Int) {
        if !unreadable.contains(Int32(sector)) { unreadable.append(Int32(sector)) }
    }

    func isUnreadable(_ range: Range<Int>) -> Bool {
        guard !unreadable.isEmpty, !range.isEmpty else { return false }
        let sectors = sectors(of: range)
        return unreadable.contains { sectors.contains(Int($0)) }
    }

    private func sectors(of range: Range<Int>) -> Range<Int> {
        range.lowerBound / Self.sectorBytes..<Self.sectors(range.upperBound)
    }

    /// Returns whether a stale read of this range is possible, that is, whether the previous contents of any
    /// of its sectors are still recorded.
    func hasStaleData(_ range: Range<Int>) -> Bool {
        let sectors = sectors(of: range)
        return saved.contains { sectors.contains(Int($0.sector)) }
            || older.contains { isVisible($0) && sectors.contains(Int($0.sector)) }
    }

    /// Simulates a stale read. `buffer` holds the current bytes of `range`, and each sector whose previous
    /// contents are recorded is replaced by those.
    func readStale(_ range: Range<Int>, in buffer: inout [UInt8]) {
        for entry in older where isVisible(entry) { overlay(entry, of: olderBytes, on: range, in: &buffer) }
        for entry in saved { overlay(entry, of: savedBytes, on: range, in: &buffer) }
    }

    private func isVisible(_ old: SavedSector) -> Bool { !flags[Int(old.sector)].contains(.differs) }

    private func overlay(
        _ entry: SavedSector, of source: [UInt8], on range: Range<Int>, in buffer: inout [UInt8]
    ) {
        let start = Int(entry.sector) * Self.sectorBytes
        let from = max(start, range.lowerBound)
        let upTo = min(start + Self.sectorBytes, range.upperBound)
        guard from < upTo else { return }
        for offset in from..<upTo {
            let byte = offset - start < Int(entry.count) ? source[Int(entry.start) + offset - start] : 0
            buffer[offset - range.lowerBound] = byte
        }
    }
}

/// Copies `count` bytes from `source` at `start` to `target` at `offset`.
func copyBytes(_ source: [UInt8], from start: Int, count: Int, to target: inout [UInt8], at offset: Int) {
    precondition(
        start >= 0 && offset >= 0 && count >= 0 && count <= source.count - start
            && count <= target.count - offset)
    unsafe source.withUnsafeBytes { source in
        unsafe target.withUnsafeMutableBytes { target in
            let from = unsafe UnsafeRawBufferPointer(rebasing: source[start..<start + count])
            unsafe UnsafeMutableRawBufferPointer(rebasing: target[offset..<offset + count]).copyMemory(
                from: from)
        }
    }
}
