import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Keeps a lease alive while this program or a command runs.
struct LeaseHold: ParsableCommand, TakesBytes {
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
            passed on. If the lease is lost, the command gets SIGTERM, then SIGKILL after --grace, and the \
            exit code is 76. If this program is killed, the command is terminated too.

            A key given with --put belongs to one process: this exits with 75 while another process holds \
            it. After a crash, it waits until the earlier lease has expired.
            """)

    @OptionGroup var options: LeaseWishOptions
    @Option(help: ArgumentHelp("A key to attach to the lease; may be repeated.", valueName: "key=value"))
    var put: [String] = []
    @Option(help: ArgumentHelp("The time from SIGTERM to SIGKILL if it is lost.", valueName: "time"))
    var grace = TimeSpan(.seconds(5))
    @Argument(parsing: .postTerminator, help: "The command to run while the lease is held, after --.")
    var command: [String] = []
    @OptionGroup(title: "Connection") var connection: ClientOptions

    private struct Item {
        let key: [UInt8]
        let value: [UInt8]
        var name: String { Terminal.printable(key) }
    }

    func validate() throws { _ = try items() }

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
        var keeper = try Keeper(try connection.client(), timeToLive: options.ttl.span)
        let guardian = command.isEmpty ? nil : try startGuardian()
        let items = try items()
        for item in items { try keeper.waitUntilFree(item.key, item.name) }
        let asked = Clock.now()
        let lease = try calling { () throws(ClientError) in try keeper.client.grant(options.wish) }
        keeper.begin(since: asked, isUrgent: guardian != nil)
        var code: Int32 = 0
        do {
            for item in items { try enter(item, under: lease.id, &keeper) }
            if let guardian {
                code = try runCommand(lease.id, &keeper, guardian)
            } else {
                try hold(lease, &keeper)
            }
        } catch {
            // Clean up after any failure. If the revocation fails too, the lease expires.
            _ = try? keeper.client.revoke(lease: lease.id)
            throw error
        }
        _ = try calling { () throws(ClientError) in try keeper.client.revoke(lease: lease.id) }
        if code != 0 { throw ExitCode(code) }
    }

    private func enter(_ item: Item, under lease: String, _ keeper: inout Keeper) throws(CommandFailure) {
        do throws(ClientError) {
            _ = try keeper.client.put(item.key, item.value, if: .absent, under: .existing(lease))
        } catch {
            if case .refused(let problem) = error, problem.status == 412 {
                throw CommandFailure(.notHad, "another process created \(item.name) first")
            }
            throw CommandFailure(error)
        }
    }

    private func hold(_ lease: LeaseReport, _ keeper: inout Keeper) throws(CommandFailure) {
        try tell(connection.json ? lease.body : Terminal.printable(lease.id.rawBytes).rawBytes)
        while true {
            keeper.pause()
            if keeper.stopSignal() != nil { return }
            var news: [UInt8]?
            try keeper.keep { client throws(ClientError) in news = try client.renew(lease: lease.id).body }
            if connection.json, let news { try tell(news) }
        }
    }

    private func tell(_ line: [UInt8]) throws(CommandFailure) { try Terminal.offer(withLineEnd(line)) }

    private func runCommand(
        _ lease: String, _ keeper: inout Keeper, _ guardian: Guardian
    ) throws(CommandFailure) -> Int32 {
        let environment = ChildEnvironment([("PARLEY_LEASE", lease)], endpoints: keeper.client.endpoints)
        let end = keeper.run(
            command, environment: environment, grace: grace.span, guardian: guardian,
            keeping: "lease \(lease)"
        ) { client throws(ClientError) in _ = try client.renew(lease: lease) }
        guard case .ended(let code) = end else {
            throw CommandFailure(.lost, "the lease was lost, and the command stopped")
        }
        return code
    }
}

extension Keeper {
    /// Waits until a key left by an earlier process has expired. Throws if its owner is still alive.
    fileprivate mutating func waitUntilFree(_ key: [UInt8], _ name: String) throws {
        while let found = try calling({ () throws(ClientError) in try client.get(key, metadata: true) }) {
            guard let lease = found.metadata?.text("lease") else {
                throw CommandFailure(.notHad, "the key \(name) already exists and has no lease")
            }
            try outlast(lease, of: name)
        }
    }

    private mutating func outlast(_ lease: String, of name: String) throws {
        var rival = Rival(name: name, lease: lease)
        while try rival.isThere(&client) {
            pause(until: Clock.now() + Rival.pause)
            if let number = stopSignal() { throw ExitCode(128 + number) }
        }
    }
}
