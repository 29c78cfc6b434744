import Glibc
package import Messaging
import NodeSettings
package import Platform
import Primitives
package import Security
import Synchronization

/// Reloads certificates and keys when their files change or on SIGHUP. SIGHUP also reopens the log file. The
/// work runs on a separate thread, because a file system may hang.
package final class SecretReloader: Sendable {
    /// The result of reading the files.
    package enum Event {
        /// New connections use a new certificate or new trusted CAs.
        case certificates
        case keys([SharedKey])
        /// The changed files are invalid, so the previous ones stay in use.
        case failure(String)
        /// A requested reload has finished, with this log line.
        case reloaded(String, hasFailed: Bool)
    }

    fileprivate enum Command { case reload, stop }

    private let commands: Mailbox<Command>
    private let thread: Mutex<OwnedThread?>

    /// Starts the reload thread, which is also the thread that calls `report`.
    package init(
        _ secrets: TLSCredentials?, keyFile: String?, keys: [SharedKey],
        log: RedirectedOutput?, report: @escaping @Sendable (Event) -> Void
    ) throws(SystemError) {
        let commands = try Mailbox<Command>(capacity: 16)
        self.commands = commands
        // Reload the key file only if it is a regular file, because a pipe can be read only once.
        let keyFile = keyFile.flatMap { isRegularFile($0) ? $0 : nil }
        let loop = SecretReloadLoop(
            secrets: secrets, keyFile: keyFile, keys: keys, log: log,
            commands: commands, report: report)
        thread = Mutex(try startThread(named: "secrets", owning: loop) { $0.run() })
    }

    /// Requests a reload. If the mailbox is full, a reload is pending already.
    package func reload() { _ = commands.post(.reload) }

    /// Stops the thread without waiting for it, because its file system may hang.
    package func stop() { _ = commands.post(.stop) }
}

func isRegularFile(_ path: String) -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
}

private struct SecretReloadLoop: ~Copyable {
    private static let interval = Instant.TimeAmount.seconds(2)

    let secrets: TLSCredentials?
    let keyFile: String?
    var keys: [SharedKey]
    let log: RedirectedOutput?
    let commands: Mailbox<SecretReloader.Command>
    let report: @Sendable (SecretReloader.Event) -> Void
    /// The last error message, kept so that periodic checks do not report the same error again.
    var failure = ""

    consuming func run() {
        let polls = secrets != nil || keyFile != nil
        var batch: [SecretReloader.Command] = []
        while true {
            commands.wait(until: polls ? Clock.now() + Self.interval : .never, into: &batch)
            if batch.contains(.stop) { return }
            if batch.isEmpty { poll() } else { reload() }
            batch.removeAll()
        }
    }

    private mutating func poll() {
        let text = readSecrets(evenIfUnchanged: false)
        if text != failure, !text.isEmpty { report(.failure(text)) }
        failure = text
    }

    private mutating func reload() {
        var (done, failures): ([String], [String]) = ([], [])
        // Reopen the log file first, so that the messages about the reload go to the new file.
        if let log {
            do throws(SystemError) {
                try log.reopen()
                done.append("reopened \(log.path)")
            } catch {
                failures.append("cannot reopen \(log.path), so the old file stays in use: \(error.reason)")
            }
        }
        failure = readSecrets(evenIfUnchanged: true)
        if failure.isEmpty {
            if secrets != nil { done.append("reloaded the TLS certificates") }
            if keyFile != nil { done.append("reloaded the cluster keys") }
        } else {
            failures.append("keys and certificates stay as they were: \(failure)")
        }
        let text = (done + failures).joined(separator: "; ")
        let line = text.isEmpty ? "there are no certificates or keys to reload" : text
        report(.reloaded("SIGHUP: \(line)", hasFailed: !failures.isEmpty))
    }

    /// Loads the certificate and key files that are valid. Returns the errors for the invalid ones, or an
    /// empty string.
    private mutating func readSecrets(evenIfUnchanged: Bool) -> String {
        var errors: [String] = []
        if let reload = secrets?.refresh(force: evenIfUnchanged) {
            if reload.hasChanged { report(.certificates) }
            if let failure = reload.failure { errors.append(failure) }
        }
        do throws(StartError) {
            if let keyFile {
                let found = try readClusterKeys(keyFile)
                if found != keys { report(.keys(found)) }
                keys = found
            }
        } catch {
            errors.append(error.message)
        }
        return errors.joined(separator: "; ")
    }
}
