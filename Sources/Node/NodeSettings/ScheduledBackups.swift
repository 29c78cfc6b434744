// Backups that a node writes on a schedule, preferably to another machine.
public import Primitives
package import Security
package import Storage
package import Store

/// The settings for a node's scheduled backups.
public struct ScheduledBackups: Sendable {
    /// These give the default of ``incrementalInterval``.
    private static let filesPerInterval: Int64 = 60
    private static let maxDefaultIncrementalInterval: Instant.TimeAmount = .seconds(60)

    package private(set) var target: BackupTarget
    /// The time between full backups.
    package let interval: Instant.TimeAmount
    /// The time between incremental files.
    package var incrementalInterval: Instant.TimeAmount
    package let retention: BackupRetention
    /// The public keys for which all files are encrypted; none for plaintext.
    package var recipients: [AgeRecipient] = []
    /// Shared by the settings of all of a node's replicas.
    package let claims: BackupClaims = BackupClaims()
    package let identity: LocationIdentity
    /// The whole location, as other nodes find it.
    package var location: String

    /// Creates the settings for backups to a directory, which is created if it is missing, or to a bucket
    /// URL, for which the `AWS_…` variables are read.
    public init(
        to destination: String, every interval: Instant.TimeAmount, count: Int, variables: (String) -> String?
    ) throws(StartError) {
        guard !destination.isEmpty else { throw .usage("--backup-to is empty: give a directory or a bucket") }
        guard !destination.utf8.contains(where: { $0 < 32 }) else {
            throw .usage("--backup-to has a control character, such as a Windows line ending")
        }
        self.interval = interval
        let share: Instant.TimeAmount = .init(nanoseconds: interval.nanoseconds / Self.filesPerInterval)
        incrementalInterval = min(max(.seconds(1), share), Self.maxDefaultIncrementalInterval)
        retention = BackupRetention(count: count, interval: interval)
        do throws(BackupError) {
            target = try BackupTarget(destination, variables: variables)
        } catch {
            // The message omits the URL, which may contain a password.
            throw .usage("--backup-to: \(error)")
        }
        identity = LocationIdentity(of: target)
        location = destination
    }

    /// Adopts the cluster's setting. If this node can't use it, each backup fails with the cause.
    init(_ setting: BackupSetting, variables: (String) -> String?) {
        interval = .milliseconds(Int(setting.intervalMilliseconds))
        incrementalInterval = .milliseconds(Int(setting.incrementalMilliseconds))
        retention = BackupRetention(count: setting.count, interval: interval)
        location = setting.destination
        do {
            recipients = try setting.recipients.map { try AgeRecipient($0) }
            target = try BackupTarget(setting.destination, variables: variables)
        } catch { target = BackupTarget(unusable: setting.destination, because: BackupError("\(error)")) }
        identity = LocationIdentity(of: target)
    }

    /// The form in which the cluster replicates these settings.
    package var setting: BackupSetting {
        var setting: BackupSetting = BackupSetting()
        setting.destination =
            location.count > 1 && location.hasSuffix("/") ? String(location.dropLast()) : location
        setting.intervalMilliseconds = interval.milliseconds
        setting.incrementalMilliseconds = incrementalInterval.milliseconds
        setting.count = retention.count
        setting.recipients = Set(recipients.map(\.text)).sorted()
        return setting
    }

    /// Returns the same settings for a subdirectory of the destination.
    package func inSubdirectory(_ name: String) -> ScheduledBackups {
        var settings = self
        settings.target = target.subdirectory(name)
        return settings
    }

    /// The directory or URL, as the operator gave it.
    package var destination: String { target.text }

    package var isInBucket: Bool { target.isBucket }

    package func open() throws -> any BackupDestination {
        try identity.confirm()
        let destination: any BackupDestination = try target.open()
        return recipients.isEmpty ? destination : EncryptedDestination(destination, for: recipients)
    }
}
