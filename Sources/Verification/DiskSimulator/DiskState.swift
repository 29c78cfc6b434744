// All files and directories of a simulated disk, as a value type. A copy is a disk image that shares
// unchanged data with the original.

import Primitives
import WAL

struct DiskState: Sendable {
    /// The location of a directory entry.
    struct Location {
        var directory: Int
        var name: String
    }

    private(set) var directories = [SimulatedDirectory(path: "")]
    var files: [SimulatedFile] = []
    private var free: [NameTarget] = []
    /// The number of open handles of each file; zero for files past the end of the array.
    private var opens: [Int32] = []
    /// The space used by files that are linked or open.
    private(set) var used = 0
    /// The number of files that are unlinked in the cache, but are still open or could reappear after a
    /// crash.
    private var unlinked = 0

    // MARK: - Directory entries

    /// Returns the index of the directory at `path`.
    func directory(_ path: Substring) -> Int? {
        var path = path
        while path.utf8.last == 47 { path.removeLast() }
        return directories.firstIndex { $0.exists && $0.path == path }
    }

    /// Adds a leading slash if needed. All paths are relative to the root.
    static func absolute(_ path: String) -> String {
        if path.utf8.first == 47 { return path }
        return path == "." ? "/" : "/" + path
    }

    /// Splits a path into directory and name. Returns nil if the directory does not exist.
    func location(of path: String) -> Location? {
        let path = Self.absolute(path)
        guard let slash = path.utf8.lastIndex(of: 47), let directory = directory(path[..<slash]) else {
            return nil
        }
        return Location(directory: directory, name: String(path[path.utf8.index(after: slash)...]))
    }

    func target(_ location: Location) -> NameTarget? { directories[location.directory].names[location.name] }

    /// Returns the file at `path`, as seen through the cache.
    func file(_ path: String) -> Int? {
        guard let location = location(of: path), let target = target(location), target >= 0 else {
            return nil
        }
        return Int(target)
    }

    private func path(_ location: Location) -> String {
        directories[location.directory].path + "/" + location.name
    }

    mutating func createDirectory(_ location: Location, isDurable: Bool = false) {
        let change = NameChange.put(location.name, ~NameTarget(directories.count))
        directories.append(SimulatedDirectory(path: path(location)))
        if isDurable {
            directories[location.directory].applyDurably(change)
        } else {
            directories[location.directory].change(change)
        }
    }

    mutating func createFile(_ location: Location, _ bytes: [UInt8] = [], isDurable: Bool = false) -> Int {
        let number: Int
        if let target = free.popLast() {
            number = Int(target)
            files[number] = SimulatedFile(bytes)
        } else {
            number = files.count
            files.append(SimulatedFile(bytes))
        }
        used += files[number].space
        link(number, location, isDurable: isDurable)
        return number
    }

    /// Gives a file a name, unlinking the file that had that name.
    mutating func link(_ number: Int, _ location: Location, isDurable: Bool = false) {
        if let replaced = target(location), replaced != NameTarget(number) { unlinked(Int(replaced)) }
        let change = NameChange.put(location.name, NameTarget(number))
        if isDurable {
            directories[location.directory].applyDurably(change)
        } else {
            directories[location.directory].change(change)
        }
        files[number].isLinked = true
        files[number].path = path(location)
        files[number].kind = FileKinds(path: files[number].path)
    }

    mutating func unlink(_ number: Int, in directory: Int) {
        directories[directory].change(.drop(NameTarget(number)))
        unlinked(number)
    }

    private mutating func unlinked(_ number: Int) {
        files[number].isLinked = false
        unlinked += 1
        if !isOpen(number) { used -= files[number].space }
    }

    mutating func flushDirectory(_ number: Int) {
        directories[number].flush()
        if unlinked > 0 { freeUnreferencedFiles() }
    }

    mutating func partiallyFlushDirectory(_ number: Int, using random: inout SeededRandom) {
        let isFlushed = directories[number].pending.map { _ in random.next(below: 2) == 0 }
        directories[number].flushSome(isFlushed)
    }

    // MARK: - Files

    /// Runs `body` on a file and updates the used space.
    @inline(__always)
    mutating func change(_ number: Int, _ body: (inout SimulatedFile) -> Void) {
        let before = files[number].space
        body(&files[number])
        used += files[number].space - before
    }

    private func isOpen(_ number: Int) -> Bool { number < opens.count && opens[number] > 0 }

    mutating func open(_ number: Int) {
        while opens.count <= number { opens.append(0) }
        opens[number] += 1
    }

    mutating func close(_ number: Int) {
        opens[number] -= 1
        guard opens[number] == 0, !files[number].isLinked else { return }
        used -= files[number].space
        freeUnreferencedFiles()
    }

    /// Frees the files that have no directory entry and cannot regain one in a crash.
    private mutating func freeUnreferencedFiles() {
        var isNeeded = files.indices.map { files[$0].isLinked || isOpen($0) || files[$0].isFree }
        for directory in directories {
            for row in directory.durable.entries where row.target >= 0 { isNeeded[Int(row.target)] = true }
            for change in directory.pending where change.target >= 0 { isNeeded[Int(change.target)] = true }
        }
        for number in files.indices where !isNeeded[number] {
            release(number)
            unlinked -= 1
        }
    }

    private mutating func release(_ number: Int) {
        files[number] = SimulatedFile()
        files[number].isFree = true
        free.append(NameTarget(number))
    }

    // MARK: - Crashes

    /// Closes all handles of the process.
    mutating func endProcess() {
        let wasOpen = opens
        opens = []
        guard unlinked > 0 else { return }
        for number in wasOpen.indices where wasOpen[number] > 0 && !files[number].isLinked {
            used -= files[number].space
        }
        freeUnreferencedFiles()
    }

    /// Simulates a power failure. Afterwards the cache matches the disk.
    mutating func loseUnsynced(_ model: inout CrashModel) {
        opens = []
        // Touch only the files and directories that have unsynced changes. The others then keep sharing their
        // copy-on-write storage with the disk that this state was copied from.
        if unlinked > 0 || directories.contains(where: { !$0.pending.isEmpty }) { loseNames(&model) }
        for number in files.indices where files[number].hasUnsyncedChanges || files[number].hasLateError {
            change(number) { $0.crash(&model) }
        }
    }

    private mutating func loseNames(_ model: inout CrashModel) {
        for number in directories.indices where !directories[number].pending.isEmpty {
            directories[number].crash(&model)
        }
        var isNamed = [Bool](repeating: false, count: files.count)
        var isReached = [Bool](repeating: false, count: directories.count)
        isReached[0] = true
        // One pass in index order finds all reachable directories, because a directory always has a higher
        // index than its parent.
        for number in directories.indices where isReached[number] {
            for row in directories[number].names.entries {
                if row.target < 0 {
                    isReached[Int(~row.target)] = true
                    continue
                }
                isNamed[Int(row.target)] = true
                relink(Int(row.target), Location(directory: number, name: row.name))
            }
        }
        for number in directories.indices where !isReached[number] && directories[number].exists {
            directories[number] = SimulatedDirectory(path: "")
            directories[number].exists = false
        }
        used = 0
        for number in files.indices where !files[number].isFree {
            if isNamed[number] { used += files[number].space } else { release(number) }
        }
        unlinked = 0
    }

    private mutating func relink(_ number: Int, _ location: Location) {
        let path = path(location)
        guard !files[number].isLinked || files[number].path != path else { return }
        files[number].isLinked = true
        files[number].path = path
        files[number].kind = FileKinds(path: path)
    }

    // MARK: - Inspection

    /// Returns all files and directories, sorted by path. If `durable` is set, returns only those that would
    /// remain if all unsynced changes were lost. For a directory, the path ends in a slash and `file` is nil.
    func paths(durable: Bool) -> [(path: String, file: Int?)] {
        var result: [(path: String, file: Int?)] = []
        var isReached = [Bool](repeating: false, count: directories.count)
        isReached[0] = true
        for number in directories.indices where isReached[number] {
            result.append((directories[number].path + "/", nil))
            let names = durable ? directories[number].durable : directories[number].names
            for row in names.entries {
                if row.target < 0 {
                    isReached[Int(~row.target)] = true
                } else {
                    result.append((directories[number].path + "/" + row.name, Int(row.target)))
                }
            }
        }
        return result.sorted { $0.path < $1.path }
    }

    /// Returns a file's contents on disk.
    func durableBytes(of number: Int) -> [UInt8] {
        guard files[number].hasUnsyncedChanges else { return files[number].bytes }
        var durableBytes = files[number]
        durableBytes.revertAll()
        return durableBytes.bytes
    }

    /// Returns a digest of the durable files and their contents.
    func durableDigest() -> UInt64 {
        var digest: UInt64 = 0
        for (path, number) in paths(durable: true) {
            mix(Array(path.utf8), into: &digest)
            if let number { mix(durableBytes(of: number), into: &digest) }
        }
        return digest
    }
}

/// Adds the bytes and their count to a digest.
private func mix(_ bytes: [UInt8], into digest: inout UInt64) {
    func add(_ word: UInt64) {
        digest = (digest ^ word) &* 0x9e37_79b9_7f4a_7c15
        digest ^= digest >> 29
    }
    add(UInt64(bytes.count))
    unsafe bytes.withUnsafeBytes { bytes in
        var offset = 0
        while offset + 8 <= bytes.count {
            add(UInt64(littleEndian: unsafe bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self)))
            offset += 8
        }
        while offset < bytes.count {
            add(UInt64(unsafe bytes[offset]))
            offset += 1
        }
    }
}
