import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Keeps a lease while the program runs, or a command of it.
struct LeaseHold: ParsableCommand, TakesBytes {
    static let configuration = CommandConfiguration(
        commandName: "hold",
        abstract: "Keep a lease, and keys under it, until this program or a command ends.",
        discussion: """
              parley lease hold --ttl 10s --id web2          # until it is interrupted
              parley lease hold --ttl 10s --put services/web/a=10.0.0.7:80 -- ./service

            Asks for a lease and renews it by whichever node answers; prints its id once it has it. When \
            it is interrupted or terminated it ends the lease; when it is killed, the lease's time runs \
            out. Exits with 3 if the lease has ended, and with 5 if it could not be renewed in time.

            A command gets the id in PARLEY_LEASE, and the signals that come. Its exit code is passed on. \
            When the lease is lost it gets SIGTERM, after --grace SIGKILL, and the exit code is 76. When \
            this program is killed the command ends with it.

            A key that is put belongs to one process: while another one keeps it this exits with 75. After \
            a crash it waits until the time of the earlier lease is over.
            """)

    @OptionGroup var options: LeaseWishOptions
    @Option(help: ArgumentHelp("A key that ends with the lease; may be repeated.", valueName: "key=value"))
    var put: [String] = []
    @Option(help: ArgumentHelp("From SIGTERM to SIGKILL when it is lost.", valueName: "time"))
    var grace = TimeSpan(.seconds(5))
    @Argument(parsing: .postTerminator, help: "What to run meanwhile, after --.") var command: [String] = []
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
            // Whatever went wrong, nothing is to stay. If this fails too its time ends it.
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
                throw CommandFailure(.notHad, "another process was quicker to put \(item.name)")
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
    /// Waits until a key is free that an earlier process may have left. Throws if somebody keeps it.
    fileprivate mutating func waitUntilFree(_ key: [UInt8], _ name: String) throws {
        while let found = try calling({ () throws(ClientError) in try client.get(key, metadata: true) }) {
            guard let lease = found.metadata?.text("lease") else {
                throw CommandFailure(.notHad, "there is a key \(name), and it ends with no lease")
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
