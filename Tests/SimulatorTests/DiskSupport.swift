import DiskSimulator
import Primitives
import WAL

/// `count` bytes, different for each `number`; none of them zero.
func patternBytes(_ count: Int, _ number: Int = 1) -> [UInt8] {
    (0..<count).map { UInt8(truncatingIfNeeded: ($0 / 512 &* 31 &+ number &* 17) % 255 + 1) }
}

extension SimulatedDisk {
    /// Reads bytes from the cache through a temporary handle.
    func read(_ path: String, at offset: Int = 0, count: Int = 1 << 20) throws(DiskError) -> [UInt8] {
        let file = try open(path)
        defer { close(file) }
        var buffer = [UInt8](repeating: 0, count: count)
        let got = try read(file, at: offset, into: &buffer)
        return Array(buffer[..<got])
    }

    /// Creates a file with these bytes, without syncing anything.
    @discardableResult
    func make(_ path: String, _ bytes: [UInt8]) throws(DiskError) -> DiskFile {
        let file = try create(path)
        try write(bytes, to: file, at: 0)
        return file
    }
}

/// The code of the error that `body` throws; nil if it throws none.
func errorCode(_ body: () throws(DiskError) -> Void) -> Int32? {
    do {
        try body()
        return nil
    } catch {
        return error.code
    }
}

/// Returns a disk with a durable eight-sector file at `/data/a.log`.
func diskWithFile(seed: UInt64 = 1) -> (disk: SimulatedDisk, file: DiskFile) {
    let disk = SimulatedDisk(seed: seed, directories: ["/data"])
    disk.put("/data/a.log", patternBytes(4096))
    guard let file = try? disk.open("/data/a.log") else { fatalError("it was just put there") }
    return (disk, file)
}

/// The size of a sector.
let sectorBytes = 512
