import Cryptography
package import NodeSettings
import Primitives

/// Records in a replica's directory for which recipients its last full backup was encrypted.
///
/// The destination can't show that: age does not name recipients, and the node may not read files.
package struct RecipientsRecord {
    /// Matches no settings, so that an interrupted change is followed by a full backup, even if it is undone.
    private static let changing: [UInt8] = [0]

    private let file: RecordFile
    /// Identifies the settings; empty for plaintext.
    private let digest: [UInt8]

    package init(in directory: String, for plan: ScheduledBackups) {
        file = RecordFile(directory: directory, name: "backup-recipients")
        let keys: [[UInt8]] = plan.recipients.map(\.publicKey).sorted { $0.lexicographicallyPrecedes($1) }
        digest = keys.isEmpty ? [] : Crypto.digest(keys.flatMap { $0 } + Array(plan.destination.utf8))
    }

    /// Whether the destination's existing full backups may stand in for a new one.
    package var isCurrent: Bool { (file.read { Array(try $0.sized()) } ?? []) == digest }

    /// Call this before writing a full backup.
    package func beginChange() { if !isCurrent { save(Self.changing) } }

    /// Call this when a full backup is complete.
    package func finishChange() { if !isCurrent { save(digest) } }

    /// A failure is ignored, because a full data disk must not prevent a backup.
    private func save(_ bytes: [UInt8]) { try? file.write(isDurable: true) { $0.sized(bytes) } }
}
