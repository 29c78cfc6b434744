import ArgumentParser
import CLISupport
import EtcdMigration
import Glibc
import ParleyClient
import Platform
import Primitives

struct Import: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "import", abstract: "Import keys and values from a file, or from an etcd cluster.",
        discussion: """
              parley import backup.ndjson
              gunzip <backup.ndjson.gz | parley import -
              parley import --from-etcd http://10.0.0.9:2379 --follow

            Each line is a JSON object as export writes it: key and value, or key_b64 and value_b64 for \
            binary data. With ttl_ms or remaining_ms, the key expires after that time unless it is put \
            again. Objects may span lines. The file may also be a JSON array of such objects, or the \
            output of consul kv export or etcdctl get -w json.

            A line that can't be stored is reported with its number, and the import continues; the exit \
            code is then 1. An import can safely be repeated.

            --from-etcd copies keys with their revisions, leases, roles and users into an empty namespace \
            that has an etcd port. Parley then continues above etcd's revision.
            """)

    @Argument(help: "The file; - for standard input.") var file: String?
    @Option(help: ArgumentHelp("The client URLs of the etcd cluster to copy.", valueName: "url,…"))
    var fromEtcd: String?
    @OptionGroup(title: "Migration") var migration: MigrationOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard (file == nil) != (fromEtcd == nil) else {
            throw ValidationError("give either a file or --from-etcd")
        }
        if fromEtcd == nil { try migration.requireUnused(without: "--from-etcd") }
    }

    func run() throws {
        if let fromEtcd { try migration.run(.fromEtcd, fromEtcd, connection) }
        if let file { try importFile(file) }
    }

    private func importFile(_ file: String) throws {
        let name = file == "-" ? "standard input" : Terminal.printable(file.rawBytes)
        var run = ImportRun(client: try connection.client())
        if file == "-" {
            try run.read(STDIN_FILENO, name)
        } else {
            let context = "cannot read \(name)"
            let input = try withSystemErrors(context) { () throws(SystemError) in try openInput(file) }
            try run.read(input.number, name)
        }
        if run.lines == 0 { Terminal.write("parley: warning: \(name) has no keys\n", to: STDERR_FILENO) }
        if run.lostFlags > 0 {
            Terminal.write(
                "parley: warning: \(formatCount(run.lostFlags, "key")) of Consul sessions got a lease "
                    + "instead, and no flags\n", to: STDERR_FILENO)
        }
        if connection.json {
            let counts: String = "\"lines\":\(run.lines),\"stored\":\(run.stored),\"failed\":\(run.failed)"
            let unknown: String = run.unknown > 0 ? ",\"unknown\":\(run.unknown)" : ""
            printResponse(Array("{\(counts)\(unknown)}".utf8))
        } else {
            Terminal.line("\(run.stored) of \(formatCount(run.lines, run.unit)) stored")
        }
        guard run.unknown == 0 else {
            throw CommandFailure(
                .unavailable,
                "the outcome of \(formatCount(run.unknown, run.unit)) of \(name) is unknown, and "
                    + "\(run.failed - run.unknown) failed: repeat the import")
        }
        guard run.failed == 0 else {
            throw CommandFailure(
                .failure, "\(formatCount(run.failed, run.unit)) of \(name) failed")
        }
    }
}
