import ArgumentParser
import Backups
import CLISupport
import Commands
import Glibc
import NodeSettings
import Platform
import Primitives

struct VerifyBackup: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "verify", abstract: "Verify a backup file or all scheduled backups. Needs no cluster.",
        discussion: """
              parley backup verify cluster.parley
              parley backup verify s3://my-bucket/parley >/dev/null

            For a directory or a bucket, it replays from each full backup to the next and compares their \
            digests. Problems go to standard error, and make the exit code 1.
            """)

    /// For how many seconds a new namespace may be without its first backup.
    private static let gracePeriod: Int = 10

    @Argument(help: "The file, or the directory or bucket of --backup-to; - for standard input.") var file:
        String
    @Option(
        help: ArgumentHelp(
            "The memory for verifying a directory or a bucket. (default: the container's or the machine's)",
            valueName: "size"))
    var memoryLimit: ByteSize?
    @Option(
        help: ArgumentHelp(
            "Fail unless the backups have every write that is older than this, such as 10m.",
            valueName: "time"))
    var maxAge: DurationArgument?
    @OptionGroup var readOptions: BackupReadOptions

    func run() throws {
        // A long verification must not make the backups look old.
        let start: WallTime = Clock.wallTime()
        if BackupRepository.isLocation(file) { return try verifyLocation(at: start) }
        _ = try readOptions.historyIDs(in: file)
        var progress: ProgressReporter = ProgressReporter()
        let backup: BackupSummary = try withStartErrors { () throws(StartError) in
            try verifyBackup(file, identityFiles: readOptions.identityFiles) { progress.show($0, $1, of: $2) }
        }
        progress.finish()
        try checkAge(of: file, completeUntil: backup.completeUntil, at: start)
        Terminal.line(
            "valid: \(formatCount(backup.keys, "key")) as of revision \(backup.revision), last changed "
                + "\(backup.time.rfc3339), \(backup.bytes) bytes")
        printDetails(of: backup)
        for name in backup.absentNamespaces { Terminal.line("namespace \(name): not in this file") }
    }

    private func verifyLocation(at start: WallTime) throws(CommandFailure) {
        Terminal.continuesOnBrokenPipe = true
        Memory.configureAllocator()
        let repository: BackupRepository = try readOptions.repository(file)
        repository.maxMemory =
            MemoryBudget(limit: try Serve.memoryLimit(memoryLimit, .process) ?? Memory.available()).warning
        var count: Int = 0
        var current: [StoreInventory] = []
        do throws(BackupReadError) {
            for _ in 0..<Self.gracePeriod {
                guard
                    try repository.inventory().stores.contains(where: {
                        $0.state == .current && $0.spans.isEmpty
                    })
                else { break }
                CurrentThread.sleep(for: .seconds(1))
            }
            let others: [String] = try repository.verify { result in
                count += result.problems.count
                if result.store.state == .current { current.append(result.store) }
                report(result)
            }
            count += others.count
            others.forEach(printError)
        } catch { throw CommandFailure(.failure, error.message) }
        guard count == 0 else {
            throw CommandFailure(.failure, "the backups have \(formatCount(count, "problem"))")
        }
        let ends: [WallTime] = current.compactMap(\.spans.last?.upperBound)
        try checkAge(of: file, completeUntil: ends.min() ?? WallTime(milliseconds: 0), at: start)
        Terminal.line("valid" + (ends.min().map { ": no write before \($0.rfc3339) is missing" } ?? ""))
    }

    private func checkAge(of source: String, completeUntil end: WallTime, at now: WallTime)
        throws(CommandFailure)
    {
        guard let maxAge, now.milliseconds - end.milliseconds > maxAge.span.milliseconds else { return }
        throw CommandFailure(
            .failure, "\(source) is intact, but older than --max-age: it has the writes until \(end.rfc3339)")
    }

    private func report(_ result: VerifiedHistory) {
        let store: StoreInventory = result.store
        let name: String = "\(store.name) (\(store.history?.description ?? "-"), \(store.state.rawValue))"
        for problem in result.problems { printError("\(name): \(problem)") }
        guard result.problems.isEmpty else { return }
        let details: [String] =
            [formatCount(result.keys, "key"), "\(formatCount(result.comparisons, "digest")) compared"]
            + result.warnings
        Terminal.line(Terminal.printable(Array("\(name): \(details.joined(separator: ", "))".utf8)))
    }

    private func printError(_ text: String) {
        Terminal.write("parley: \(Terminal.printable(Array(text.utf8)))\n", to: STDERR_FILENO)
    }
}
