package import ArgumentParser
package import CLISupport
import Glibc
import JSON
package import ParleyClient
import Platform
import Primitives
package import Security

/// Saves a snapshot of each namespace to a file.
package struct TakeBackup: ParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "take", abstract: "Save a backup to a file (the default subcommand).")

    @Argument(help: "The output file, which appears once it is complete; - for standard output.")
    var file: String
    @Flag(help: "Back up a node's local state without a quorum; it may be out of date.")
    var stale = false
    @Option(
        help: ArgumentHelp("Encrypt the backup for this age public key; may be repeated.", valueName: "key"))
    var recipient: [String] = []
    @Option(help: ArgumentHelp("Encrypt the backup for the age public keys in this file.", valueName: "file"))
    var recipientsFile: [String] = []
    @OptionGroup(title: "Connection") var connection: ClientOptions

    package init() {}

    package func run() throws {
        try Self.rejectTerminal(file)
        if ["show", "create", "save", "status"].contains(file) {
            Terminal.write(
                "parley: warning: '\(file)' is not a subcommand here, so it names the new backup's file; "
                    + "parley backup list LOCATION shows scheduled backups\n",
                to: STDERR_FILENO)
        }
        let recipients: [AgeRecipient] = try RecipientOptions(named: "--recipient")
            .recipients(recipient, files: recipientsFile)
        var client = try connection.client(waiting: .seconds(60))
        let only = client.endpoints[0].namespace ?? connection.namespace ?? Environment.process["PARLEY_NS"]
        let namespaces = only == nil ? try listNamespaces(&client) : []
        guard namespaces.isEmpty else { return try saveArchive(namespaces, for: recipients, &client) }
        let saved = try Self.save(file, stale: stale, for: recipients, spoolingIn: spoolDirectory, &client)
        if connection.json, !OutputFile.isStandardOutput(file) { return printResponse(saved.answer.body) }
        let scope = only.map { ", only the namespace \($0)" } ?? ""
        OutputFile.report("\(saved.size) bytes as of revision \(saved.revision)\(scope)", beside: file)
    }

    package static func rejectTerminal(_ file: String) throws(CommandFailure) {
        guard Terminal.isInteractive, OutputFile.isStandardOutput(file) else { return }
        throw .usage("a backup is binary: redirect standard output, or name a file")
    }

    /// Creates a snapshot on a node and downloads it to a file, which appears once it is complete.
    package static func save(
        _ file: String, stale: Bool, for recipients: [AgeRecipient] = [], spoolingIn directory: String? = nil,
        _ client: inout ClusterClient<CurlTransport>,
        progress: ProgressReporter = ProgressReporter()
    ) throws -> (size: UInt64, revision: UInt64, answer: ParleyResponse) {
        var progress = progress
        defer { progress.finish() }
        let snapshot: SnapshotDownload = try write(file, for: recipients) { append in
            try SnapshotDownload.fetch(stale: stale, spoolingIn: directory, &client, &progress, write: append)
        }
        return (snapshot.size, snapshot.revision, snapshot.response)
    }

    private static func write<Value>(
        _ file: String, for recipients: [AgeRecipient], _ body: (([UInt8]) throws -> Void) throws -> Value
    ) throws -> Value {
        let context = "cannot write \(Terminal.printable(file.rawBytes))"
        var output = try withSystemErrors(context) { () throws(SystemError) in try OutputFile(file) }
        var encryptor: AgeEncryptor? = recipients.isEmpty ? nil : AgeEncryptor(recipients: recipients)
        let value: Value = try body { chunk in
            let bytes: [UInt8] = encryptor?.update(chunk) ?? chunk
            try withSystemErrors(context) { () throws(SystemError) in try output.write(bytes) }
        }
        let end: [UInt8] = encryptor?.finish() ?? []
        try withSystemErrors(context) { () throws(SystemError) in
            try output.write(end)
            try output.finish()
        }
        return value
    }

    /// The directory for temporary files: `TMPDIR`, or else that of a regular output file.
    private var spoolDirectory: String {
        if let directory = Environment.process["TMPDIR"] { return directory }
        // Unlike /tmp, /var/tmp is not kept in memory.
        if file == "-" || file.hasPrefix("/dev/") { return "/var/tmp" }
        return file.lastIndex(of: "/").map { String(file[...$0]) } ?? "."
    }

    /// Returns the names of the namespaces that have data.
    private func listNamespaces(_ client: inout ClusterClient<CurlTransport>) throws(CommandFailure)
        -> [String]
    {
        // One page holds the maximum number of namespaces.
        let query = queryItems(("limit", "10000"), ("consistency", stale ? "stale" : nil))
        return try withClientErrors { () throws(ClientError) in
            let response = try client.perform(ParleyRequest("GET", "/ns", query: query))
            // A client that may not list may not back up either, and the snapshot request names the
            // permission that it lacks.
            if [401, 403].contains(response.status) { return [] }
            guard response.status == 200 else { throw .refused(Problem(response)) }
            let items = try response.json().items("items") ?? []
            return items.flatMap(Self.stores)
        }
    }

    /// Returns the names of a namespace's stores: its own, or those of its shards.
    private static func stores(of namespace: JSONValue) -> [String] {
        guard let name = namespace.text("name") else { return [] }
        // Some shards may have data while others are still being created, so none may be skipped.
        if let count = namespace.number("shards"), count > 1 { return (0..<count).map { "\(name).\($0)" } }
        return namespace.text("state") == "creating" ? [] : [name]
    }

    /// Writes a tar archive with the default namespace first. Each namespace is saved at its own revision.
    private func saveArchive(
        _ names: [String], for recipients: [AgeRecipient], _ client: inout ClusterClient<CurlTransport>
    ) throws {
        var progress = ProgressReporter()
        let time = Clock.wallTime()
        var saved: [(name: String, size: UInt64, revision: UInt64)] = []
        try Self.write(file, for: recipients) { append in
            defer { progress.finish() }
            for name in ["default"] + names {
                var part = ClusterClient(
                    endpoints: client.endpoints.map { $0.with(namespace: name) }, timeout: client.timeout,
                    transport: CurlTransport())
                var padding: Int = 0
                let snapshot: SnapshotDownload
                do {
                    snapshot = try SnapshotDownload.fetch(
                        stale: stale, spoolingIn: spoolDirectory, &part, &progress,
                        validate: {
                            // This snapshot lists the other namespaces, and a restore needs them all.
                            if try name != "default" || listNamespaces(&client) == names { return }
                            throw CommandFailure(
                                .failure, "a namespace was created or deleted meanwhile; try again")
                        },
                        begin: { size in
                            let header: TarHeader = TarHeader(name: "\(name).parley", size: size, time: time)
                            padding = header.padding
                            try append(header.encode())
                        }, write: append)
                } catch let failure as CommandFailure {
                    throw CommandFailure(failure.code, "namespace \(name): \(failure.message)")
                }
                try append([UInt8](repeating: 0, count: padding))
                saved.append((name, snapshot.size, snapshot.revision))
            }
            try append(TarHeader.trailer)
        }
        guard connection.json, !OutputFile.isStandardOutput(file) else {
            for (name, size, revision) in saved {
                OutputFile.report("\(name): \(size) bytes as of revision \(revision)", beside: file)
            }
            return
        }
        printResponse(
            jsonObject { json in
                json.field("size", saved.reduce(0) { $0 + $1.size })
                json.field("revision", saved[0].revision)
                json.name("namespaces")
                json.value(.array(names.map { .string($0) }))
            })
    }
}
