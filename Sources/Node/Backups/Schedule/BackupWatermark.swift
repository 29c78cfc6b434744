package import NodeSettings
package import Primitives
import Storage

/// How far a replica's backups are known to reach. It bounds the backup lag after a restart, while the
/// destination may be unreachable. An outdated watermark is still true, so its file is not synced.
package struct BackupWatermark: Sendable {
    private static let fileName: String = "backup-watermark"

    /// The destination can restore all entries up to this one.
    package let index: LogIndex
    /// No later entry was committed before this time.
    package let time: WallTime

    package init(index: LogIndex, time: WallTime) {
        self.index = index
        self.time = time
    }

    /// Returns nil if the file is missing or damaged, or describes another destination.
    package static func read(from directory: String, for plan: ScheduledBackups) -> BackupWatermark? {
        RecordFile(directory: directory, name: fileName).read { body in
            let destination: UInt64 = try body.fixed()
            guard destination == fnv1a(plan.destination.utf8) else { throw ByteReaderError.malformed }
            return BackupWatermark(index: try body.counter(), time: WallTime(milliseconds: try body.signed()))
        }
    }

    /// A failure is ignored, because it only loosens the bound.
    package func write(to directory: String, for plan: ScheduledBackups) {
        try? RecordFile(directory: directory, name: Self.fileName).write(isDurable: false) { body in
            body.fixed(fnv1a(plan.destination.utf8))
            body.counter(index)
            body.signed(time.milliseconds)
        }
    }
}
