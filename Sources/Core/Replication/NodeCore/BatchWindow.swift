/// Detects duplicate batches of peer messages, by remembering the newest 1,024 batch numbers from each recent
/// incarnation (process run) of a peer.
///
/// An HTTP client may retry a request whose connection failed, and a forwarded write must not be proposed
/// twice. Each incarnation has its own window, so that a late batch from an old process, or a manually
/// crafted batch, does not affect the current process.
struct BatchWindow {
    /// The maximum number of processes remembered.
    private static let processLimit = 8

    /// The peer's known processes, ordered by last contact, most recent last.
    private var processes: [Process] = []

    /// Records the sequence number of a batch of peer messages. Returns false if the number is a duplicate or
    /// older than the window.
    mutating func insert(_ batch: UInt64, of incarnation: UInt64) -> Bool {
        if processes.last?.incarnation != incarnation {
            if let index = processes.firstIndex(where: { $0.incarnation == incarnation }) {
                processes.append(processes.remove(at: index))
            } else {
                processes.append(Process(incarnation: incarnation))
                if processes.count > Self.processLimit { processes.removeFirst() }
            }
        }
        return processes[processes.count - 1].insert(batch)
    }

    /// Returns how far the sequence number `batch` is behind the newest number from the peer's most recently
    /// seen process.
    func lateness(of batch: UInt64) -> UInt64 {
        processes.last.map { $0.newest - min($0.newest, batch) } ?? 0
    }

    private struct Process {
        let incarnation: UInt64
        private(set) var newest: UInt64 = 0
        private var seen = [UInt64](repeating: 0, count: 16)

        init(incarnation: UInt64) { self.incarnation = incarnation }

        mutating func insert(_ batch: UInt64) -> Bool {
            if batch > newest {
                let steps = batch - newest
                if steps >= 1024 {
                    seen = [UInt64](repeating: 0, count: 16)
                } else {
                    for step in 1...steps { clear(newest + step) }
                }
                newest = batch
            } else if newest - batch >= 1024 {
                return false
            }
            let (word, bit) = Self.bitPosition(of: batch)
            guard seen[word] & bit == 0 else { return false }
            seen[word] |= bit
            return true
        }

        private mutating func clear(_ batch: UInt64) {
            let (word, bit) = Self.bitPosition(of: batch)
            seen[word] &= ~bit
        }

        private static func bitPosition(of batch: UInt64) -> (word: Int, bit: UInt64) {
            let index = Int(batch % 1024)
            return (index / 64, 1 << UInt64(index % 64))
        }
    }
}
