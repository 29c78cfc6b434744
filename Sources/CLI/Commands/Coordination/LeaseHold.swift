import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Keeps a lease alive while this program or a command runs.
struct LeaseHold: ParsableCommand, AcceptsRawBytes {
    static let configuration = CommandConfiguration(
        commandName: "hold",
        abstract: "Hold a lease and its keys until this program or a command exits.",
        discussion: """
              parley lease hold --ttl 10s --id web2          # until it is interrupted
              parley lease hold --ttl 10s --put services/web/a=10.0.0.7:80 -- ./service

            Grants a lease, prints its id, and renews it through any available node. Revokes the lease \
            when interrupted or terminated; if this program is killed, the lease expires. Exits with 3 if \
            the lease has ended, and with 5 if it could not be renewed in time.

            A command gets the lease id in PARLEY_LEASE. Signals are forwarded to it, and its exit code is \
            passed on. If the lease is lost, the command gets SIGTERM, then SIGKILL after --grace, before \
            the lease can expire, and the exit code is 76. The command's background processes end with it. \
            If this program is killed, the command is terminated too.

            A key given with --put belongs to one process: this exits with 75 while another process holds \
            it. After a crash or a restore, it waits until the earlier lease has expired. If the key is \
            deleted or loses its lease, the lease counts as lost from its next renewal.
            """)

    @OptionGroup var options: LeaseGrantOptions
    @Option(help: ArgumentHelp("A key to attach to the lease; may be repeated.", valueName: "key=value"))
    var put: [String] = []
    @Option(
        help: ArgumentHelp(
            """
            The time from SIGTERM to SIGKILL when the command is stopped because the lease was lost. It is \
            added to the lease's TTL. (default: the last 15 % of --ttl, at most 5s)
            """,
            valueName: "time"))
    var grace: DurationArgument?
    @Argument(parsing: .postTerminator, help: "The command to run while the lease is held, after --.")
    var command: [String] = []
    @OptionGroup(title: "Connection") var connection: ClientOptions

    private struct Item {
        let key: [UInt8]
        let value: [UInt8]
        var name: String { Terminal.printable(key) }
    }

    func validate() throws {
        _ = try items()
        try validateGrace(grace)
    }

    private func items() throws -> [Item] {
        try put.map { text in
            let halves = text.rawBytes.split(
                separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            guard halves.count == 2, !halves[0].isEmpty else {
                throw ValidationError("--put \(text): write key=value")
            }
            return Item(key: Array(halves[0]), value: Array(halves[1]))
        }
    }

    func run() throws {
        let (client, items) = (try connection.client(), try items())
        let shard = try items.first.map { try client.forShard(of: "/kv/" + percentEncoded($0.key)) }
        var timing: HoldTiming = HoldTiming(lifetime: options.ttl.span)
        if let grace { timing = HoldTiming(outlasting: options.ttl.span, grace: grace.span) }
        var leaseOptions: LeaseOptions = options.leaseOptions
        leaseOptions.timeToLive = timing.lifetime
        var keepAlive = try KeepAlive(shard ?? client, timing: timing)
        let reaper = command.isEmpty ? nil : try startReaper()
        for item in items { try keepAlive.waitUntilFree(item.key, item.name) }
        let requestedAt = Clock.now()
        let lease = try withClientErrors { () throws(ClientError) in
            try keepAlive.client.grant(leaseOptions)
        }
        keepAlive.begin(since: requestedAt)
        var code: Int32 = 0
        do {
            for item in items { try create(item, under: lease.id, &keepAlive) }
            if let reaper {
                code = try runCommand(lease.id, items, client.endpoints, &keepAlive, reaper)
            } else {
                try hold(lease, items, &keepAlive)
            }
        } catch {
            // Revoke the lease after any failure. If the revocation fails too, the lease expires by itself.
            _ = try? keepAlive.client.revoke(lease: lease.id)
            throw error
        }
        _ = try withClientErrors { () throws(ClientError) in try keepAlive.client.revoke(lease: lease.id) }
        if code != 0 { throw ExitCode(code) }
    }

    /// Waits for the lock delay after a restore, or after the deletion of a namespace.
    private func create(_ item: Item, under lease: String, _ keepAlive: inout KeepAlive) throws {
        var hasWaited: Bool = false
        while true {
            try keepAlive.renewIfDue { client throws(ClientError) in _ = try client.renew(lease: lease) }
            do throws(ClientError) {
                _ = try keepAlive.client.put(item.key, item.value, if: .absent, under: .existing(lease))
                return
            } catch {
                guard case .refused(let problem) = error else { throw CommandFailure(error) }
                if problem.status == 412 {
                    throw CommandFailure(.notAcquired, "another process created the key \(item.name) first")
                }
                guard problem.code == "lock_held" else { throw CommandFailure(error) }
            }
            if !exchange(&hasWaited, with: true) {
                Terminal.write(
                    "parley: the key \(item.name) waits for the leases of an earlier history to expire\n",
                    to: STDERR_FILENO)
            }
            try keepAlive.pauseBetweenPolls()
        }
    }

    /// Renews the lease, and throws if one of its keys is free for another process.
    private func renew(_ lease: String, of items: [Item], _ client: inout ClusterClient<CurlTransport>)
        throws(ClientError) -> [UInt8]
    {
        let body: [UInt8] = try client.renew(lease: lease).body
        for item in items {
            guard try client.get(item.key, metadata: true)?.metadata?.text("lease") != lease else { continue }
            throw .refused(Problem(status: 404, detail: "the key \(item.name) was deleted or overwritten"))
        }
        return body
    }

    private func hold(_ lease: LeaseInfo, _ items: [Item], _ keepAlive: inout KeepAlive)
        throws(CommandFailure)
    {
        try printLine(connection.json ? lease.body : Terminal.printable(lease.id.rawBytes).rawBytes)
        while true {
            keepAlive.pause()
            if keepAlive.stopSignal() != nil { return }
            var body: [UInt8]?
            try keepAlive.renewIfDue { client throws(ClientError) in
                body = try renew(lease.id, of: items, &client)
            }
            if connection.json, let body { try printLine(body) }
        }
    }

    private func printLine(_ line: [UInt8]) throws(CommandFailure) {
        try Terminal.tryWrite(withTrailingNewline(line))
    }

    private func runCommand(
        _ lease: String, _ items: [Item], _ endpoints: [Endpoint], _ keepAlive: inout KeepAlive,
        _ reaper: ProcessReaper
    ) throws(CommandFailure) -> Int32 {
        let environment = ChildEnvironment([("PARLEY_LEASE", lease)], endpoints: endpoints)
        let end = keepAlive.run(
            command, environment: environment, grace: grace?.span ?? HoldTiming.defaultGrace, reaper: reaper,
            keeping: "lease \(lease)"
        ) { client throws(ClientError) in _ = try renew(lease, of: items, &client) }
        guard case .exited(let code) = end else {
            throw CommandFailure(.lost, "the lease was lost, and the command stopped")
        }
        return code
    }
}

extension KeepAlive {
    /// Waits until a leased key left by an earlier process has expired. Throws if that process is still
    /// renewing the key's lease.
    fileprivate mutating func waitUntilFree(_ key: [UInt8], _ name: String) throws {
        while let found = try withClientErrors({ () throws(ClientError) in try client.get(key, metadata: true)
        }) {
            guard let lease = found.metadata?.text("lease") else {
                throw CommandFailure(.notAcquired, "the key \(name) already exists and has no lease")
            }
            try waitForExpiry(lease, of: name)
        }
    }

    private mutating func waitForExpiry(_ lease: String, of name: String) throws {
        var holder = CurrentHolder(name: name, lease: lease)
        while try holder.hasLease(&client) { try pauseBetweenPolls() }
    }

    fileprivate mutating func pauseBetweenPolls() throws {
        pause(until: Clock.now() + CurrentHolder.pollInterval)
        if let number = stopSignal() { throw ExitCode(128 + number) }
    }
}
