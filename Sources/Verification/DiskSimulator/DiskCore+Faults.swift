// Chooses disk faults and applies their effects.

import Primitives
import WAL

extension DiskCore {
    /// A fault that will happen once.
    struct OneShot {
        var fault: DiskFault
        var skipping: Int
        var kinds: FileKinds
    }

    mutating func inject(_ fault: DiskFault, skipping: Int, in kinds: FileKinds) {
        oneShots.append(OneShot(fault: fault, skipping: skipping, kinds: kinds))
        updateArmed()
    }

    mutating func cancelInjections() {
        oneShots.removeAll()
        updateArmed()
    }

    mutating func updateArmed() {
        isArmed = !oneShots.isEmpty || !faults.isNone
        isDecaying =
            faults[.bitRot] + faults[.unreadableSector] > 0
            || oneShots.contains { $0.fault == .bitRot || $0.fault == .unreadableSector }
    }

    mutating func record(
        _ fault: DiskFault, _ path: String, _ bytes: Range<Int> = 0..<0, isCounted: Bool = true
    ) {
        if isCounted { counters[fault] += 1 }
        if fault.failsSync, "\(path)/".contains("/log/") { counters.failedLogSyncs += 1 }
        faultRecords.append(DiskFaultRecord(fault: fault, path: path, bytes: bytes))
    }

    // MARK: - Choosing faults

    /// Decides whether one of the faults in `group` hits the current operation, and returns that fault.
    /// `kind` is the kind of file, or nil for a directory. `group` must list only faults that are possible
    /// for the operation.
    mutating func fault(among group: [DiskFault], kind: FileKinds?) -> DiskFault? {
        let kind = kind ?? []
        if !oneShots.isEmpty, let fault = oneShot(among: group, kind: kind) { return fault }
        guard faults.kinds.contains(kind) else { return nil }
        let total = group.reduce(0) { $0 + faults[$1] }
        guard total > 0 else { return nil }
        var drawn = Int(faultRandom.next(below: 1_000_000))
        for fault in group {
            if drawn < faults[fault] { return fault }
            drawn -= faults[fault]
        }
        return nil
    }

    /// Returns false if this fault can't occur at all: its rate is zero and no one-time fault is pending.
    /// Callers use this to skip more expensive checks.
    private func mayHappen(_ fault: DiskFault) -> Bool { faults[fault] > 0 || !oneShots.isEmpty }

    private mutating func oneShot(among group: [DiskFault], kind: FileKinds) -> DiskFault? {
        for index in oneShots.indices {
            let next = oneShots[index]
            guard group.contains(next.fault), next.kinds.contains(kind) else { continue }
            if next.skipping > 0 {
                oneShots[index].skipping -= 1
                continue
            }
            oneShots.remove(at: index)
            updateArmed()
            return next.fault
        }
        return nil
    }

    // MARK: - Applying faults

    /// Returns a random number from 0 through `count`.
    mutating func randomCount(of count: Int) -> Int { Int(faultRandom.next(below: UInt64(count + 1))) }

    /// Applies a fault, if one occurs, to a read of `count` bytes at `offset`.
    mutating func applyReadFault(
        _ number: Int, at offset: Int, count: Int, _ buffer: inout [UInt8]
    ) throws(DiskError) {
        let bytes = offset..<offset + count
        let path = state.files[number].path
        if state.files[number].isUnreadable(bytes) {
            throw DiskError(.read, path, code: DiskError.inputOutput)
        }
        guard isArmed, count > 0 else { return }
        var group: [DiskFault] = [.readError, .flippedRead]
        if mayHappen(.staleRead), state.files[number].hasStaleData(bytes) { group.append(.staleRead) }
        switch fault(among: group, kind: state.files[number].kind) {
        case .readError:
            record(.readError, path, bytes)
            throw DiskError(.read, path, code: DiskError.inputOutput)
        case .flippedRead:
            let bit = Int(faultRandom.next(below: UInt64(8 * count)))
            buffer[bit / 8] ^= 1 << UInt8(bit % 8)
            record(.flippedRead, path, offset + bit / 8..<offset + bit / 8 + 1)
        case .staleRead:
            state.files[number].readStale(bytes, in: &buffer)
            record(.staleRead, path, bytes)
        default: break
        }
    }

    /// Returns the fault that hits a write of these bytes, if any.
    mutating func writeFault(_ number: Int, _ bytes: Range<Int>) -> DiskFault? {
        guard !bytes.isEmpty else { return nil }
        var group: [DiskFault] = [.writeError, .noSpace, .lostWrite]
        if mayHappen(.misdirectedWrite), misdirectionTargets(number, bytes) > 0 {
            group.append(.misdirectedWrite)
        }
        return fault(among: group, kind: state.files[number].kind)
    }

    /// Returns the number of wrong positions in the on-disk file at which a misdirected write of this size
    /// could land.
    private func misdirectionTargets(_ number: Int, _ bytes: Range<Int>) -> Int {
        let first = bytes.lowerBound / SimulatedFile.sectorBytes
        let count = SimulatedFile.sectors(bytes.upperBound) - first
        let size = min(state.files[number].durableSize, state.files[number].bytes.count)
        let positions = SimulatedFile.sectors(size) - count + 1
        return first < positions ? positions - 1 : positions
    }

    /// Makes bytes that were just written to the cache reach the disk at the wrong position, or not at all.
    mutating func loseOrMisdirect(_ number: Int, _ bytes: Range<Int>, _ fault: DiskFault) {
        let path = state.files[number].path
        record(fault, path, bytes)
        guard fault == .misdirectedWrite else {
            state.files[number].lose(bytes)
            return
        }
        let sector = SimulatedFile.sectorBytes
        let first = bytes.lowerBound / sector
        let others = misdirectionTargets(number, bytes)
        guard others > 0 else { return state.files[number].lose(bytes) }
        var target = Int(faultRandom.next(below: UInt64(others)))
        if target >= first { target += 1 }
        state.files[number].misdirect(bytes, to: target)
        let count = SimulatedFile.sectors(bytes.upperBound) - first
        record(fault, path, target * sector..<(target + count) * sector, isCounted: false)
    }

    /// Decides whether a fault hits this sync, and applies it. Throws if the sync fails with an error.
    /// Returns true if the sync appears to succeed but makes nothing durable.
    mutating func applySyncFault(_ number: Int) throws(DiskError) -> Bool {
        var group: [DiskFault] = [.syncErrorKept, .syncErrorReverted, .syncNoSpace]
        if !state.files[number].saved.isEmpty { group.append(.syncErrorLater) }
        guard let fault = fault(among: group, kind: state.files[number].kind) else { return false }
        let path = state.files[number].path
        record(fault, path)
        switch fault {
        case .syncErrorReverted:
            state.change(number) { $0.revertAll() }
        case .syncErrorLater:
            state.files[number].flushNothing()
            state.files[number].hasLateError = true
            return true
        default:
            state.files[number].flushSome(using: &faultRandom, fails: true)
        }
        let code = fault == .syncNoSpace ? DiskError.noSpaceLeft : DiskError.inputOutput
        throw DiskError(.sync, path, code: code)
    }

    // MARK: - Bit rot

    /// Applies faults that damage data at rest.
    mutating func decay() {
        for fault in [DiskFault.bitRot, .unreadableSector] {
            var kinds: FileKinds?
            if let index = oneShots.firstIndex(where: { $0.fault == fault }) {
                if oneShots[index].skipping > 0 {
                    oneShots[index].skipping -= 1
                } else {
                    kinds = oneShots.remove(at: index).kinds
                    updateArmed()
                }
            }
            if kinds == nil, faults[fault] > 0, faultRandom.next(below: 1_000_000) < UInt64(faults[fault]) {
                kinds = faults.kinds
            }
            guard let kinds else { continue }
            var random = faultRandom.split()
            if fault == .bitRot {
                flipRandomBit(kinds, using: &random)
            } else {
                makeSectorUnreadable(kinds, using: &random)
            }
        }
    }

    @discardableResult
    mutating func flipRandomBit(_ kinds: FileKinds, using random: inout SeededRandom) -> Bool {
        guard let (number, offset) = durableByte(kinds, using: &random) else { return false }
        state.files[number].flip(bit: Int(random.next(below: 8)), ofByte: offset)
        record(.bitRot, state.files[number].path, offset..<offset + 1)
        return true
    }

    @discardableResult
    mutating func makeSectorUnreadable(_ kinds: FileKinds, using random: inout SeededRandom) -> Bool {
        guard let (number, offset) = durableByte(kinds, using: &random) else { return false }
        let sector = offset / SimulatedFile.sectorBytes
        state.files[number].makeUnreadable(sector)
        let start = sector * SimulatedFile.sectorBytes
        record(.unreadableSector, state.files[number].path, start..<start + SimulatedFile.sectorBytes)
        return true
    }

    /// Picks a byte uniformly at random from the durable contents of the files of these kinds.
    private func durableByte(
        _ kinds: FileKinds, using random: inout SeededRandom
    ) -> (number: Int, offset: Int)? {
        func weight(_ file: SimulatedFile) -> Int {
            file.isLinked && kinds.contains(file.kind) ? file.durableSize : 0
        }
        let total = state.files.reduce(0) { $0 + weight($1) }
        guard total > 0 else { return nil }
        var drawn = Int(random.next(below: UInt64(total)))
        for number in state.files.indices {
            let count = weight(state.files[number])
            if drawn < count { return (number, drawn) }
            drawn -= count
        }
        return nil
    }
}
