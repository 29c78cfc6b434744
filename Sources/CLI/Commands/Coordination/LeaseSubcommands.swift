import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// The options that attach a key to a lease.
struct KeyLeaseOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Expire the key after this time unless it is put again.", valueName: "time"))
    var ttl: DurationArgument?
    @Option(help: ArgumentHelp("Attach the key to this lease.", valueName: "id")) var lease: String?
    @Flag(help: "Keep the key's current lease.") var keepLease = false

    var choice: KeyLease? {
        if let ttl { return .own(ttl.span) }
        if let lease { return .existing(lease) }
        return keepLease ? .kept : nil
    }

    func check() throws {
        guard [ttl != nil, lease != nil, keepLease].count(where: \.self) < 2 else {
            throw ValidationError("--ttl, --lease and --keep-lease exclude each other")
        }
    }
}

struct LeaseCommands: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lease",
        abstract: "Manage leases, which expire with their keys unless they are renewed.",
        discussion: """
              parley lease grant --ttl 30s --id web1
              parley put alive/web1 --lease web1 up
              parley lease renew web1
              parley lease hold --ttl 10s --put services/web/a=10.0.0.7:80 -- ./service

            Exits with 3 if there is no such lease, and with 5 if the cluster is unavailable \
            or the outcome is unknown.
            """,
        subcommands: [
            LeaseGrant.self, LeaseRenew.self, LeaseKeepAlive.self, LeaseRevoke.self, LeaseList.self,
            LeaseShow.self,
            LeaseHold.self,
        ])
}

/// The options of a new lease.
struct LeaseGrantOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The time to live, from 1s to 24h.", valueName: "time"))
    var ttl: DurationArgument
    @Option(help: ArgumentHelp("The lease's id. (default: generated)", valueName: "id")) var id: String?
    @Option(help: ArgumentHelp("A descriptive name.", valueName: "text")) var name: String?
    @Flag(help: "When the lease ends, detach its keys instead of deleting them.") var releaseKeys = false

    var leaseOptions: LeaseOptions {
        LeaseOptions(timeToLive: ttl.span, id: id, name: name, releasesKeys: releaseKeys)
    }
}

struct LeaseGrant: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "grant", abstract: "Grant a new lease and print its id.")

    @OptionGroup var options: LeaseGrantOptions
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func perform() throws -> LeaseInfo { try withClient { try $0.grant(options.leaseOptions) } }

    func show(_ lease: LeaseInfo) {
        if connection.json { return printResponse(lease.body) }
        Terminal.line(Terminal.printable(lease.id.rawBytes))
    }
}

struct LeaseRenew: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "renew", abstract: "Renew a lease.")

    @Argument(help: "The lease.") var id: String
    @Option(help: ArgumentHelp("A new time to live.", valueName: "time")) var ttl: DurationArgument?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func perform() throws -> LeaseInfo { try withClient { try $0.renew(lease: id, timeToLive: ttl?.span) } }

    func show(_ lease: LeaseInfo) {
        if connection.json { return printResponse(lease.body) }
        Terminal.line("renewed for \(DurationArgument(lease.timeToLive).defaultValueDescription)")
    }
}

struct LeaseRevoke: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "revoke", abstract: "Revoke a lease and delete its keys.")

    @Argument(help: "The lease.") var id: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func perform() throws -> (keys: UInt64, body: [UInt8]) { try withClient { try $0.revoke(lease: id) } }

    func show(_ revoked: (keys: UInt64, body: [UInt8])) {
        if connection.json { return printResponse(revoked.body) }
        Terminal.line("ended with \(revoked.keys) \(revoked.keys == 1 ? "key" : "keys")")
    }
}

struct LeaseList: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List leases by their ids.",
        discussion: "With --json, one JSON object for each page.")

    @OptionGroup(title: "Connection") var connection: ClientOptions

    /// With `--json`, prints each page as it arrives, and keeps no rows.
    func perform() throws -> [[String]] {
        try withClient { client in
            var cursor: String?
            var rows: [[String]] = []
            repeat {
                let page = try client.leases(limit: 1_000, cursor: cursor)
                cursor = page.next
                if connection.json { printResponse(page.body) } else { rows += page.leases.map(row) }
            } while cursor != nil
            return rows
        }
    }

    func show(_ rows: [[String]]) {
        guard !connection.json else { return }
        Terminal.write(Terminal.table([["LEASE", "TTL", "LEFT", "NAME"]] + rows), to: STDOUT_FILENO)
    }

    private func row(_ lease: LeaseInfo) -> [String] {
        [
            Terminal.printable(lease.id.rawBytes), text(lease.timeToLive), lease.remaining.map(text) ?? "-",
            Terminal.printable(Array((lease.json.text("name") ?? "").utf8)),
        ]
    }

    private func text(_ span: Instant.TimeAmount) -> String { DurationArgument(span).defaultValueDescription }
}

struct LeaseShow: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "show", abstract: "Show a lease and its keys.")

    @Argument(help: "The lease.") var id: String
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func perform() throws -> LeaseInfo { try withClient { try $0.lease(id) } }

    func show(_ lease: LeaseInfo) {
        if lease.json["more"] != nil { printWarning("the lease has more keys than a node lists") }
        if connection.json { return printResponse(lease.body) }
        var rows = [["lease", Terminal.printable(lease.id.rawBytes)]]
        rows.append(["ttl", DurationArgument(lease.timeToLive).defaultValueDescription])
        if let remaining = lease.remaining {
            rows.append(["left", DurationArgument(remaining).defaultValueDescription])
        }
        for name in ["name", "meta", "on_expire", "granted_at"] {
            if let text = lease.json.text(name) { rows.append([name, Terminal.printable(text.rawBytes)]) }
        }
        for key in lease.json.items("keys") ?? [] {
            rows.append([
                "key", Terminal.printable(key.string.map(\.rawBytes) ?? key.bytes("key") ?? []),
            ])
        }
        Terminal.write(Terminal.table(rows), to: STDOUT_FILENO)
    }
}
