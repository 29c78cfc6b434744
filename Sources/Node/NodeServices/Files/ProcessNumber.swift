import Platform
import Primitives
import Storage

/// The number by which peers tell a node's process from earlier ones. They ignore a process with a lower one.
package enum ProcessNumber {
    /// Returns a number above that of the last start, even if the clock has been set back since. The clock
    /// is only a lower bound, for a node that has lost its disk.
    package static func next(in dataDirectory: String) -> UInt64 {
        let file: RecordFile = RecordFile(directory: dataDirectory, name: "process")
        let last: UInt64 = file.read { try $0.varint() } ?? 0
        let number: UInt64 = max(last + 1, UInt64(clamping: Clock.wallMicroseconds()))
        // A node must start even if its disk is full.
        try? file.write(isDurable: true) { $0.varint(number) }
        return number
    }
}
