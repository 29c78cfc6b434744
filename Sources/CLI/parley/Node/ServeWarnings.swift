import CLISupport
import Primitives

extension Serve {
    /// Warnings about settings that are accepted, but probably do not do what the operator expects.
    func warnings(_ environment: Environment) -> [String] {
        var warnings: [String] = []
        for variable in CommandOption.all(of: Self.self).map(\.variable) {
            guard let text = environment.verbatim(variable) else { continue }
            if text.isEmpty {
                // Warn about an empty variable: a deployment template with a missing value could otherwise
                // silently disable client certificate checks or drop the member list.
                warnings.append("the environment variable \(variable) is empty and counts as not set")
            } else if text.trimmingWhitespace() != text {
                warnings.append(
                    "the environment variable \(variable) begins or ends with white space or a line "
                        + "end, which is kept as part of the name or path")
            }
        }
        let namesHosts = !http.allowHost.isEmpty || environment["PARLEY_ALLOW_HOST"] != nil
        if namesHosts, environment.list(http.allowHost, "PARLEY_ALLOW_HOST").isEmpty {
            warnings.append("--allow-host names no host, so requests for any host are accepted")
        }
        let schedulesBackups =
            backups.backupEvery != nil || backups.backupKeep != nil
            || environment["PARLEY_BACKUP_EVERY"] != nil || environment["PARLEY_BACKUP_KEEP"] != nil
        if schedulesBackups, backups.backupTo ?? environment["PARLEY_BACKUP_TO"] == nil {
            warnings.append("no backups are written: --backup-every and --backup-keep need --backup-to")
        }
        if backups.backupIncrementalEvery != nil || environment["PARLEY_BACKUP_INCREMENTAL_EVERY"] != nil,
            backups.backupTo ?? environment["PARLEY_BACKUP_TO"] == nil
        {
            warnings.append("no backups are written: --backup-incremental-every needs --backup-to")
        }
        let encryptsBackups: Bool =
            !backups.backupRecipient.isEmpty || backups.backupRecipientsFile != nil
            || environment["PARLEY_BACKUP_RECIPIENT"] != nil
            || environment["PARLEY_BACKUP_RECIPIENTS_FILE"] != nil
        if encryptsBackups, backups.backupTo ?? environment["PARLEY_BACKUP_TO"] == nil {
            warnings.append("no backups are written: backup recipients need --backup-to")
        }
        return warnings
    }
}
