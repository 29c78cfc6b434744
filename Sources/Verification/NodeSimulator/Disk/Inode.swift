import Glibc
import Platform

/// A real file or directory, and its unsynced changes. It exists while a power failure could give it a name.
class Inode {
    /// Also keeps the file system from reusing the inode's number.
    let descriptor: Descriptor

    init(_ descriptor: consuming Descriptor) { self.descriptor = descriptor }

    /// Makes the changes up to a version of the volume durable.
    func sync(through version: Int64) {}

    /// Creates at `path` what a power failure leaves of this inode.
    func recover(at path: String, with model: inout LossModel) throws {}
}

final class FileInode: Inode {
    /// The unit that a disk writes atomically.
    private static let sectorBytes: Int64 = 512

    private struct Change {
        let version: Int64
        let range: Range<Int64>
        let isTruncation: Bool
        let oldSize: Int64
        /// Shorter than the range if the file ended there.
        let oldBytes: [UInt8]
    }

    /// A hard link outside the volume, because a file without any name can't be linked again.
    private let anchor: String
    private var unsynced: [Change] = []

    init(at path: String, anchor: String) throws {
        self.anchor = anchor
        try systemCall("link") { link(path, anchor) }
        super.init(try Files.open(path, .update))
        // Read-ahead would fill the page cache with the zeros of a log segment.
        _ = posix_fadvise(descriptor.number, 0, 0, POSIX_FADV_RANDOM)
    }

    deinit { unlink(anchor) }

    /// Saves the bytes that a write is about to replace, or, without a count, that a truncation removes.
    func save(from offset: Int64, count: Int64?, version: Int64) throws {
        let size: Int64 = try descriptor.size()
        let remaining: Int64 = max(0, size - offset)
        let length: Int64 = count ?? remaining
        unsynced.append(
            Change(
                version: version, range: offset..<offset + length, isTruncation: count == nil, oldSize: size,
                oldBytes: try descriptor.read(at: offset, count: Int(min(length, remaining)))))
    }

    override func sync(through version: Int64) { unsynced.removeAll { $0.version <= version } }

    /// The size and each sector independently return to a state that they have had since the last sync.
    override func recover(at path: String, with model: inout LossModel) throws {
        var size: Int64 = try descriptor.size()
        var isSizeFinal: Bool = false
        var finalSectors: Set<Int64> = []
        while let change = unsynced.popLast() {
            if !isSizeFinal, change.oldSize != size {
                isSizeFinal = model.survives()
                if !isSizeFinal {
                    size = change.oldSize
                    model.record(.lostResize, at: path)
                }
            }
            var hasKept: Bool = false
            var hasLost: Bool = false
            for (offset, old) in try changedSectors(of: change) {
                let sector: Int64 = offset / Self.sectorBytes
                if finalSectors.contains(sector) || (change.isTruncation ? isSizeFinal : model.survives()) {
                    finalSectors.insert(sector)
                    hasKept = true
                } else {
                    try descriptor.write(Array(old), at: offset)
                    hasLost = true
                }
            }
            if hasLost, !change.isTruncation { model.record(hasKept ? .tornWrite : .lostWrite, at: path) }
        }
        try descriptor.resize(to: size)
        try systemCall("link") { link(anchor, path) }
    }

    /// Splits a change's old bytes at the sector boundaries, and omits the parts that the file still has.
    private func changedSectors(of change: Change) throws -> [(offset: Int64, old: ArraySlice<UInt8>)] {
        let start: Int64 = change.range.lowerBound
        func padded(_ bytes: [UInt8]) -> [UInt8] {
            bytes + [UInt8](repeating: 0, count: change.range.count - bytes.count)
        }
        let old: [UInt8] = padded(change.oldBytes)
        let current: [UInt8] = padded(try descriptor.read(at: start, count: change.range.count))
        var sectors: [(offset: Int64, old: ArraySlice<UInt8>)] = []
        var offset: Int64 = start
        while offset < change.range.upperBound {
            let end: Int64 = min(change.range.upperBound, (offset / Self.sectorBytes + 1) * Self.sectorBytes)
            let part: Range<Int> = Int(offset - start)..<Int(end - start)
            if old[part] != current[part] { sectors.append((offset, old[part])) }
            offset = end
        }
        return sectors
    }
}

final class DirectoryInode: Inode {
    /// An atomic creation, removal or rename.
    private struct Change {
        let version: Int64
        let inode: Inode
        let oldName: String?
        let newName: String?

        var loss: LossModel.Loss {
            oldName == nil ? .lostCreation : newName == nil ? .lostRemoval : .lostRename
        }

        func apply(to entries: inout [String: Inode]) {
            // The inode has another name if an earlier rename was lost.
            entries = entries.filter { $0.value !== inode }
            if let newName { entries[newName] = inode }
        }
    }

    private(set) var entries: [String: Inode] = [:]
    private var durable: [String: Inode] = [:]
    private var unsynced: [Change] = []

    /// A creation has no old name, and a removal no new one.
    func move(_ inode: Inode, from oldName: String?, to newName: String?, version: Int64) {
        let change: Change = Change(version: version, inode: inode, oldName: oldName, newName: newName)
        change.apply(to: &entries)
        unsynced.append(change)
    }

    override func sync(through version: Int64) {
        for change in unsynced where change.version <= version { change.apply(to: &durable) }
        unsynced.removeAll { $0.version <= version }
    }

    /// Any subset of the changes survives, because POSIX promises no order.
    override func recover(at path: String, with model: inout LossModel) throws {
        for change in unsynced {
            if model.survives() {
                change.apply(to: &durable)
            } else {
                model.record(change.loss, at: "\(path)/\(change.newName ?? change.oldName ?? "")")
            }
        }
        try Files.createDirectory(path)
        for (name, inode) in durable.sorted(by: { $0.key < $1.key }) {
            try inode.recover(at: "\(path)/\(name)", with: &model)
        }
    }
}
