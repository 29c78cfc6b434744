import Platform
import Primitives
import Storage
package import Store

/// Keeps the lock delay of a restored directory until its first leader commits it. It can't be part of the
/// state, because members that restore while the old cluster runs would then differ.
package enum LockDelayFile {
    private static let maxBytes: Int = 1 << 20

    package static func read(from directory: String) -> LockDelay? {
        file(in: directory).read(upTo: maxBytes) { try LockDelay(reading: &$0) }
    }

    static func write(_ delay: LockDelay, to directory: String) throws(SystemError) {
        guard delay != LockDelay() else { return }
        try file(in: directory).write(isDurable: true) { delay.encode(into: &$0) }
    }

    private static func file(in directory: String) -> RecordFile {
        RecordFile(directory: directory, name: "lock-delay")
    }
}
