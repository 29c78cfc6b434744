import DiskSimulator
import Primitives
import WAL

extension SimulatedDisk {
    /// The disk as the next boot finds it after a power failure.
    func afterCrash(seed: UInt64) -> SimulatedDisk {
        var random = SeededRandom(seed: seed)
        return fork(using: &random)
    }

    /// A disk with the same files, all durable.
    func copy() -> SimulatedDisk {
        let copy = SimulatedDisk(seed: 1, directories: [directory])
        for path in paths() { copy.put(path, contents(path) ?? []) }
        return copy
    }
}
