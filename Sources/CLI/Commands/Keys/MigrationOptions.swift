import ArgumentParser
import CLISupport
import EtcdMigration
import JSON
import ParleyClient
import Platform
import Primitives

/// The options of `import --from-etcd` and `export --to-etcd`.
struct MigrationOptions: ParsableArguments {
    /// Unless `--timeout` is longer, a request is retried for this long.
    private static let minTimeout = Instant.TimeAmount.seconds(30)

    @Flag(help: "Keep copying changes until SIGINT or SIGTERM, and then complete the copy.") var follow =
        false
    @Flag(help: "Delete all keys of the target first.") var replace = false
    @Flag(help: "Copy no users and roles.") var withoutUsers = false
    @Option(help: ArgumentHelp("The etcd user. Its password is read from standard input.", valueName: "name"))
    var etcdUser: String?
    @Option(help: ArgumentHelp("The CA certificates of etcd, in PEM.", valueName: "file")) var etcdCa: String?
    @Option(help: ArgumentHelp("The client certificate for etcd, in PEM.", valueName: "file")) var etcdCert:
        String?
    @Option(help: ArgumentHelp("That certificate's private key, in PEM.", valueName: "file")) var etcdKey:
        String?
    @Option(
        help: ArgumentHelp(
            "Parley's etcd ports, if those in its member list are unreachable.", valueName: "url,…"))
    var via: String?

    func requireUnused(without option: String) throws {
        let given: KeyValuePairs = [
            "--follow": follow, "--replace": replace, "--without-users": withoutUsers,
            "--etcd-user": etcdUser != nil,
            "--etcd-ca": etcdCa != nil, "--etcd-cert": etcdCert != nil, "--etcd-key": etcdKey != nil,
            "--via": via != nil,
        ]
        if let name = given.first(where: \.value)?.key { throw ValidationError("\(name) needs \(option)") }
    }

    func run(_ direction: Migration.Direction, _ urls: String, _ connection: ClientOptions) throws {
        let client = try connection.client()
        var etcd = EtcdConnection(
            endpoints: try endpoints(urls, of: direction == .fromEtcd ? "--from-etcd" : "--to-etcd"),
            timeout: max(client.timeout, Self.minTimeout))
        guard (etcdCert == nil) == (etcdKey == nil) else {
            throw CommandFailure.usage("--etcd-cert and --etcd-key go together")
        }
        for case let path? in [etcdCa, etcdCert, etcdKey] {
            _ = try withSystemErrors("cannot read \(Terminal.printable(path.rawBytes))") {
                () throws(SystemError) in try openInput(path)
            }
        }
        (etcd.ca, etcd.certificate, etcd.key) = (etcdCa, etcdCert, etcdKey)
        if let etcdUser {
            guard !etcdUser.contains(":") else {
                throw CommandFailure.usage(
                    "--etcd-user takes only the name; pass the password on standard input")
            }
            etcd.login = (etcdUser, try Terminal.readSecret("etcd password: ").text)
        }
        var options = Migration.Options()
        (options.follows, options.replaces, options.copiesUsers) = (follow, replace, !withoutUsers)
        options.ports = try via.map { try endpoints($0, of: "--via") }
        let report = try Migration.run(direction, etcd: etcd, parley: client, options)
        if connection.json { printJSON(report) } else { printSummary(report, direction) }
        guard report.omissions == 0 else {
            throw CommandFailure(
                .failure,
                "the keys and leases are complete, but not the users and roles (see --without-users)")
        }
    }

    private func endpoints(_ urls: String, of option: String) throws -> [Endpoint] {
        try Endpoint.list(urls).mapError { CommandFailure.usage("\(option): \($0)") }.get()
    }

    private func printSummary(_ report: Migration.Report, _ direction: Migration.Direction) {
        let target = direction == .fromEtcd ? "Parley" : "etcd"
        Terminal.line(
            """
            copied \(formatCount(report.keys, "key")), \(formatCount(report.leases, "lease")), \
            \(formatCount(report.roles, "role")) and \(formatCount(report.users, "user")) as of revision \
            \(report.sourceRevision); \(target) is at revision \(report.targetRevision)
            """)
        if report.users > 0 {
            Terminal.line("passwords and `auth enable` are not copied: set them in \(target) with etcdctl")
        }
        if direction == .toEtcd {
            Terminal.line("the keys have new revisions: restart the clients that cache them")
        }
    }

    private func printJSON(_ report: Migration.Report) {
        let body = jsonObject { json in
            json.field("keys", report.keys)
            json.field("leases", report.leases)
            json.field("roles", report.roles)
            json.field("users", report.users)
            json.field("source_revision", report.sourceRevision)
            json.field("revision", report.targetRevision)
        }
        printResponse(body)
    }
}
