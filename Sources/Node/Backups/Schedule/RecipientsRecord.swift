package import NodeSettings
package import Primitives
import Security
import Storage

/// Records in a replica's directory for which recipients its last full backup was encrypted.
///
/// The destination can't show that: age does not name recipients, and the node may not read files.
package struct RecipientsRecord {
    /// Matches no settings, so that an interrupted change is followed by a full backup, even if it is undone.
    private static let changing: [UInt8] = [0]

    private let file: RecordFile
    private let timeFile: RecordFile
    /// Identifies the settings; empty for plaintext.
    private let digest: [UInt8]

    package init(in directory: String, for plan: ScheduledBackups) {
        file = RecordFile(directory: directory, name: "backup-recipients")
        timeFile = RecordFile(directory: directory, name: "backup-recipients-since")
        let keys: [[UInt8]] = plan.recipients.map(\.publicKey).sorted { $0.lexicographicallyPrecedes($1) }
        digest = keys.isEmpty ? [] : Crypto.digest(keys.flatMap { $0 } + Array(plan.destination.utf8))
    }

    /// Whether the destination's existing full backups may stand in for a new one.
    package var isCurrent: Bool { (file.read { Array(try $0.sized()) } ?? []) == digest }

    /// Call this before writing a full backup.
    package func beginChange() { if !isCurrent { save(Self.changing) } }

    /// Call this when a full backup that began at `time` is complete.
    package func finishChange(at time: WallTime) {
        guard !isCurrent else { return }
        // File names have whole seconds.
        try? timeFile.write(isDurable: true) { $0.signed(time.milliseconds / 1_000 * 1_000) }
        save(digest)
    }

    /// Earlier backups may be for other recipients; nil if they have never changed.
    package var changedAt: WallTime? { timeFile.read { WallTime(milliseconds: try $0.signed()) } }

    /// A failure is ignored, because a full data disk must not prevent a backup.
    private func save(_ bytes: [UInt8]) { try? file.write(isDurable: true) { $0.sized(bytes) } }
}
