// The file system operations that the node's code calls.

import Primitives
import WAL

extension DiskCore {
    private static let exists: Int32 = 17
    private static let isADirectory: Int32 = 21
    private static let readOnly: Int32 = 30

    // MARK: - Common to all operations

    private func crashError(_ operation: DiskError.Operation, _ path: String) -> DiskError {
        DiskError(operation, path, code: SimulatedDisk.crashed)
    }

    private mutating func beginOperation(_ operation: DiskError.Operation, _ path: String) throws(DiskError) {
        if isDead { throw crashError(operation, path) }
        spend(latency.call)
        maybeStall()
        if isDecaying { decay() }
    }

    /// Counts a mutating operation. Returns true if the process crashes during it.
    private mutating func beginMutation(_ operation: DiskError.Operation, _ path: String) throws(DiskError)
        -> Bool
    {
        try beginOperation(operation, path)
        if isReadOnly && operation != .sync { throw DiskError(operation, path, code: Self.readOnly) }
        changes += 1
        guard changes == crashAtChange else { return false }
        isDead = true
        counters.midOperationCrashes += 1
        return true
    }

    /// Returns the file that a handle refers to. Throws for the handles of a crashed process. Using a closed
    /// handle is a bug in the caller and stops the simulation.
    private func number(
        _ file: DiskFile, _ operation: DiskError.Operation
    ) throws(DiskError) -> Int {
        guard file.number >= firstHandle else { throw crashError(operation, file.path) }
        let index = Int(file.number - firstHandle)
        precondition(index < handles.count && handles[index] >= 0, "\(file) is not open")
        return Int(handles[index])
    }

    private mutating func handle(_ number: Int, _ path: String) -> DiskFile {
        state.open(number)
        openFiles += 1
        handles.append(Int32(number))
        return DiskFile(number: firstHandle + Int32(handles.count - 1), path: path)
    }

    // MARK: - Directory operations

    private func location(_ path: String, _ operation: DiskError.Operation) throws(DiskError)
        -> DiskState.Location
    {
        guard let location = state.location(of: path), !location.name.isEmpty else {
            throw DiskError(operation, path, code: DiskError.noEntry)
        }
        return location
    }

    /// Returns the file at `path`.
    private func existingFile(_ path: String, _ operation: DiskError.Operation) throws(DiskError) -> Int {
        guard let target = state.target(try location(path, operation)) else {
            throw DiskError(operation, path, code: DiskError.noEntry)
        }
        guard target >= 0 else { throw DiskError(operation, path, code: Self.isADirectory) }
        return Int(target)
    }

    /// Decides whether a directory operation fails. In half of the failures the error is thrown here, so the
    /// operation has no effect. Otherwise the error is returned, and the caller performs the operation and
    /// then throws it.
    private mutating func pendingError(
        _ operation: DiskError.Operation, _ path: String, crashes: Bool
    ) throws(DiskError) -> DiskError? {
        var pendingError: DiskError?
        if crashes {
            pendingError = crashError(operation, path)
        } else if isArmed, fault(among: [.nameError], kind: FileKinds(path: path)) != nil {
            record(.nameError, path)
            pendingError = DiskError(operation, path, code: DiskError.inputOutput)
        }
        if let pendingError, crashRandom.next(below: 2) == 0 { throw pendingError }
        return pendingError
    }

    /// Throws if there is no space for another directory entry.
    private mutating func requireSpace(_ operation: DiskError.Operation, _ path: String) throws(DiskError) {
        if isArmed, fault(among: [.noSpace], kind: FileKinds(path: path)) != nil {
            record(.noSpace, path)
        } else if freeBytes < SimulatedFile.blockBytes && crashRandom.next(below: 4) == 0 {
            counters.noSpaceErrors += 1
        } else {
            return
        }
        throw DiskError(operation, path, code: DiskError.noSpaceLeft)
    }

    mutating func create(_ path: String) throws(DiskError) -> DiskFile {
        let crashes = try beginMutation(.create, path)
        counters.creates += 1
        let location = try location(path, .create)
        let target = state.target(location)
        if let target, target < 0 { throw DiskError(.create, path, code: Self.isADirectory) }
        if !crashes && target == nil { try requireSpace(.create, path) }
        let pendingError = try pendingError(.create, path, crashes: crashes)
        let number: Int
        if let target {
            number = Int(target)
            state.change(number) { $0.truncate() }
        } else {
            number = state.createFile(location)
        }
        if let pendingError { throw pendingError }
        return handle(number, path)
    }

    mutating func open(_ path: String) throws(DiskError) -> DiskFile {
        try beginOperation(.open, path)
        counters.opens += 1
        let number = try existingFile(path, .open)
        if let pendingError = try pendingError(.open, path, crashes: false) { throw pendingError }
        return handle(number, path)
    }

    mutating func close(_ file: DiskFile) {
        guard file.number >= firstHandle else { return }
        let index = Int(file.number - firstHandle)
        precondition(index < handles.count && handles[index] >= 0, "\(file) is closed twice")
        let number = Int(handles[index])
        handles[index] = -1
        openFiles -= 1
        if !locks.isEmpty { locks.removeAll { $0.handle == file.number } }
        state.close(number)
    }

    mutating func rename(_ path: String, to newPath: String) throws(DiskError) {
        let crashes = try beginMutation(.rename, path)
        counters.renames += 1
        let number = try existingFile(path, .rename)
        let location = try location(newPath, .rename)
        precondition(
            state.location(of: path)?.directory == location.directory,
            "\(path) is renamed to another directory: \(newPath)")
        if let target = state.target(location), target < 0 {
            throw DiskError(.rename, newPath, code: Self.isADirectory)
        }
        if !crashes { try requireSpace(.rename, path) }
        let pendingError = try pendingError(.rename, path, crashes: crashes)
        state.link(number, location)
        if let pendingError { throw pendingError }
    }

    mutating func remove(_ path: String) throws(DiskError) {
        let crashes = try beginMutation(.remove, path)
        counters.removes += 1
        let number = try existingFile(path, .remove)
        let directory = try location(path, .remove).directory
        let pendingError = try pendingError(.remove, path, crashes: crashes)
        state.unlink(number, in: directory)
        if let pendingError { throw pendingError }
    }

    mutating func list(_ directory: String) throws(DiskError) -> [String] {
        try beginOperation(.read, directory)
        counters.metadataReads += 1
        let directoryIndex = try existingDirectory(directory, .read)
        if let pendingError = try pendingError(.read, directory, crashes: false) { throw pendingError }
        var names = state.directories[directoryIndex].names.entries.map(\.name)
        for index in stride(from: names.count - 1, to: 0, by: -1) {
            names.swapAt(index, Int(crashRandom.next(below: UInt64(index + 1))))
        }
        return names
    }

    private func existingDirectory(_ path: String, _ operation: DiskError.Operation) throws(DiskError) -> Int
    {
        guard let directory = state.directory(DiskState.absolute(path)[...]) else {
            throw DiskError(operation, path, code: DiskError.noEntry)
        }
        return directory
    }

    mutating func createDirectory(_ path: String) throws(DiskError) {
        let crashes = try beginMutation(.create, path)
        counters.creates += 1
        if state.directory(DiskState.absolute(path)[...]) != nil {
            if crashes { throw crashError(.create, path) }
            return
        }
        let location = try location(path, .create)
        guard state.target(location) == nil else { throw DiskError(.create, path, code: Self.exists) }
        if !crashes { try requireSpace(.create, path) }
        let pendingError = try pendingError(.create, path, crashes: crashes)
        state.createDirectory(location)
        if let pendingError { throw pendingError }
    }

    mutating func lock(_ path: String) throws(DiskError) -> DiskFile {
        try beginOperation(.lock, path)
        counters.opens += 1
        let location = try location(path, .lock)
        if let pendingError = try pendingError(.lock, path, crashes: false) { throw pendingError }
        let number: Int
        if let target = state.target(location) {
            guard target >= 0 else { throw DiskError(.lock, path, code: Self.isADirectory) }
            number = Int(target)
            if locks.contains(where: { $0.file == target }) {
                throw DiskError(.lock, path, code: DiskError.wouldBlock)
            }
        } else {
            if isReadOnly { throw DiskError(.lock, path, code: Self.readOnly) }
            try requireSpace(.lock, path)
            number = state.createFile(location)
        }
        let file = handle(number, path)
        locks.append((Int32(number), file.number))
        return file
    }

    mutating func syncDirectory(_ path: String) throws(DiskError) {
        let crashes = try beginMutation(.sync, path)
        counters.directorySyncs += 1
        let directory = try existingDirectory(path, .sync)
        spendSync(bytes: 0)
        if crashes {
            state.partiallyFlushDirectory(directory, using: &crashRandom)
            throw crashError(.sync, path)
        }
        if isArmed, fault(among: [.folderSyncError], kind: nil) != nil {
            record(.folderSyncError, path)
            state.partiallyFlushDirectory(directory, using: &faultRandom)
            throw DiskError(.sync, path, code: DiskError.inputOutput)
        }
        state.flushDirectory(directory)
    }

    // MARK: - File contents

    mutating func size(of file: DiskFile) throws(DiskError) -> Int {
        try beginOperation(.read, file.path)
        counters.metadataReads += 1
        return state.files[try number(file, .read)].bytes.count
    }

    mutating func read(_ file: DiskFile, at offset: Int, into buffer: inout [UInt8]) throws(DiskError) -> Int
    {
        precondition(offset >= 0)
        try beginOperation(.read, file.path)
        let number = try number(file, .read)
        let count = state.files[number].read(at: offset, into: &buffer)
        counters.reads += 1
        counters.bytesRead += count
        spend(.zero, bytes: count)
        if isArmed || state.files[number].hasUnreadable {
            try applyReadFault(number, at: offset, count: count, &buffer)
        }
        return count
    }

    mutating func write(_ bytes: [UInt8], to file: DiskFile, at offset: Int) throws(DiskError) {
        precondition(offset >= 0)
        let crashes = try beginMutation(.write, file.path)
        let number = try number(file, .write)
        counters.writes += 1
        var count = bytes.count
        var fault: DiskFault?
        if crashes {
            count = Int(crashRandom.next(below: UInt64(count + 1)))
        } else if isArmed {
            fault = writeFault(number, offset..<offset + count)
            if fault == .writeError || fault == .noSpace { count = randomCount(of: count) }
        }
        let writableBytes = writableBytes(number, offset, count)
        let isFull = writableBytes < count
        count = min(count, writableBytes)
        state.change(number) { $0.write(bytes, count: count, at: offset) }
        counters.bytesWritten += count
        if offset + 1024 < state.files[number].bytes.count { lastWrites[number] = offset..<offset + count }
        if crashes { throw crashError(.write, file.path) }
        switch fault {
        case .writeError?, .noSpace?:
            record(fault ?? .writeError, file.path, offset..<offset + count)
            let code = fault == .noSpace ? DiskError.noSpaceLeft : DiskError.inputOutput
            throw DiskError(.write, file.path, code: code)
        case let fault? where count > 0: loseOrMisdirect(number, offset..<offset + count, fault)
        default: break
        }
        if isFull { throw noSpaceError(.write, file.path) }
    }

    private mutating func noSpaceError(_ operation: DiskError.Operation, _ path: String) -> DiskError {
        counters.noSpaceErrors += 1
        return DiskError(operation, path, code: DiskError.noSpaceLeft)
    }

    /// Returns how many of `count` bytes at `offset` fit on the disk.
    private func writableBytes(_ number: Int, _ offset: Int, _ count: Int) -> Int {
        let before = state.files[number].space
        let free = freeBytes
        guard SimulatedFile.space(offset + count) - before > free else { return count }
        return max(0, min(count, before + free & ~(SimulatedFile.blockBytes - 1) - offset))
    }

    mutating func allocate(_ file: DiskFile, count: Int) throws(DiskError) {
        let crashes = try beginMutation(.allocate, file.path)
        let number = try number(file, .allocate)
        counters.allocations += 1
        var end = count
        let isOutOfSpace =
            !crashes && isArmed && fault(among: [.noSpace], kind: state.files[number].kind) != nil
        if isOutOfSpace { record(.noSpace, file.path) }
        if crashes || isOutOfSpace { end = Int(crashRandom.next(below: UInt64(count + 1))) }
        let writableBytes = writableBytes(number, 0, end)
        let isFull = writableBytes < end
        state.change(number) { $0.extend(to: min(end, writableBytes)) }
        if crashes { throw crashError(.allocate, file.path) }
        if isOutOfSpace { throw DiskError(.allocate, file.path, code: DiskError.noSpaceLeft) }
        if isFull { throw noSpaceError(.allocate, file.path) }
    }

    mutating func truncate(_ file: DiskFile, to length: Int) throws(DiskError) {
        let crashes: Bool = try beginMutation(.write, file.path)
        state.change(try number(file, .write)) { $0.truncate(to: length) }
        if crashes { throw crashError(.write, file.path) }
    }

    mutating func sync(_ file: DiskFile) throws(DiskError) {
        _ = try syncFile(file)
    }

    mutating func settle(_ file: DiskFile) throws(DiskError) {
        let number = try syncFile(file)
        if state.files[number].hasDetached { state.files[number].dropClean() }
    }

    private mutating func syncFile(_ file: DiskFile) throws(DiskError) -> Int {
        let crashes = try beginMutation(.sync, file.path)
        let number = try number(file, .sync)
        counters.syncs += 1
        spendSync(bytes: state.files[number].saved.count * SimulatedFile.sectorBytes)
        if crashes {
            if crashRandom.next(below: 4) == 0 {
                state.files[number].flush()
            } else {
                state.files[number].flushSome(using: &crashRandom, fails: false)
            }
            throw crashError(.sync, file.path)
        }
        if state.files[number].hasLateError {
            state.files[number].hasLateError = false
            state.files[number].flushSome(using: &faultRandom, fails: true)
            throw DiskError(.sync, file.path, code: DiskError.inputOutput)
        }
        if isArmed, try applySyncFault(number) { return number }
        if state.files[number].hasUnsyncedChanges { state.files[number].flush() }
        return number
    }
}
