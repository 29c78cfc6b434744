// Runs a command while holding a lock, an election's leadership or semaphore permits.
//
// The lock is attached to a dedicated lease, whose renewals fail over. It therefore survives the failure of
// any node, and expires with the lease if this program is killed.

import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// The options of the commands that run a program under a lock.
struct HeldRunOptions: ParsableArguments {
    @Option(help: ArgumentHelp("How long it stays held after this program is killed.", valueName: "time"))
    var ttl = TimeSpan(.seconds(15))
    @Option(
        help: ArgumentHelp("How long to wait to acquire it. (default: until acquired)", valueName: "time"))
    var wait: TimeSpan?
    @Option(help: ArgumentHelp("The time from SIGTERM to SIGKILL if it is lost.", valueName: "time"))
    var grace = TimeSpan(.seconds(5))
    @Argument(parsing: .postTerminator, help: "The command to run, after --.") var command: [String] = []

    func check() throws {
        guard !command.isEmpty else { throw ValidationError("there is no command after --") }
        guard ttl.span >= .seconds(1), ttl.span <= .seconds(86_400) else {
            throw ValidationError("--ttl must be from 1s to 24h")
        }
        if let wait, wait.span > .seconds(86_400) { throw ValidationError("--wait must be at most 24h") }
        guard grace.span <= .seconds(3_600) else { throw ValidationError("--grace must be at most 1h") }
    }

    /// The default owner name. It has a random suffix, because containers can share a host name and a process
    /// ID.
    static let owner: String = {
        var name = [CChar](repeating: 0, count: 256)
        gethostname(&name, name.count - 1)
        let host = String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        let chance = hexadecimal(UInt64.random(in: 0 ... .max), digits: 16).prefix(8)
        return "\(host):\(getpid()):\(chance)"
    }()
}

/// Acquires a lock, runs a command while holding it, and releases it.
struct HeldRun: ~Copyable {
    private let kind: SeatKind
    private let name: String
    private let query: [(name: String, value: String?)]
    private let options: HeldRunOptions
    private var keeper: Keeper
    private let guardian: Guardian
    /// Sends the acquire requests. Its short timeout leaves time to renew the lease and to handle signals.
    private var asker: ClusterClient<CurlTransport>

    /// Slightly longer than `--ttl`, so that if this program is killed, its command stops before the lease
    /// expires.
    private var leaseTime: Instant.Span { min(options.ttl.span + .seconds(1), .seconds(86_400)) }

    /// The environment variable that passes the lock's name to the command.
    private var variable: String {
        switch kind {
        case .lock: "PARLEY_LOCK"
        case .election: "PARLEY_ELECTION"
        case .semaphore: "PARLEY_SEMAPHORE"
        }
    }

    /// Returns the value of the `Parley-Fence` header for this token.
    private func fence(_ token: UInt64) -> String {
        let encoded = percentEncoded(name.rawBytes)
        return switch kind {
        case .lock: "\(encoded)=\(token)"
        case .election: "elections/\(encoded)=\(token)"
        case .semaphore: "semaphores/\(encoded)=\(token)"
        }
    }

    /// Acquires the lock, runs the command, and throws its exit code unless it is 0. `query` holds additional
    /// parameters of the acquire request.
    static func run(
        _ kind: SeatKind, _ name: String, query: [(name: String, value: String?)], _ options: HeldRunOptions,
        _ connection: ClientOptions
    ) throws {
        let keeper = try Keeper(try connection.client(), timeToLive: options.ttl.span)
        var run = HeldRun(kind, name, query, options, keeper, try startGuardian())
        let code = try run.run()
        if code != 0 { throw ExitCode(code) }
    }

    private init(
        _ kind: SeatKind, _ name: String, _ query: [(name: String, value: String?)],
        _ options: HeldRunOptions, _ keeper: consuming Keeper, _ guardian: Guardian
    ) {
        (self.kind, self.name, self.query, self.options) = (kind, name, query, options)
        let part = min(Instant.Span.milliseconds(Int(options.ttl.span.milliseconds / 3)), .seconds(2))
        asker = ClusterClient(endpoints: keeper.client.endpoints, timeout: part, carrier: CurlTransport())
        self.keeper = keeper
        self.guardian = guardian
    }

    private mutating func run() throws -> Int32 {
        let asked = Clock.now()
        let wish = LeaseWish(timeToLive: leaseTime, name: "\(variable) \(name)")
        let lease = try calling { () throws(ClientError) in try keeper.client.grant(wish) }.id
        keeper.begin(since: asked)
        let token: UInt64
        do {
            switch try waitForIt(under: lease) {
            case .token(let had): token = had
            case .signal(let number):
                giveBack(lease)
                return 128 + number
            }
            // The response may have been delayed, so confirm that the lock is still held.
            try keeper.keep(isDue: true) { [kind, name] client throws(ClientError) in
                try client.renew(kind, name, token: token)
            }
        } catch {
            giveBack(lease)
            throw error
        }
        let environment = ChildEnvironment(
            [(variable, name), ("PARLEY_FENCE", fence(token))], fencingToken: token,
            endpoints: asker.endpoints)
        let end = keeper.run(
            options.command, environment: environment, grace: options.grace.span, guardian: guardian,
            keeping: name
        ) { [kind, name] client throws(ClientError) in try client.renew(kind, name, token: token) }
        guard case .ended(let code) = end else {
            throw CommandFailure(.lost, "\(name) was lost, and the command stopped")
        }
        giveBack(lease)
        return code
    }

    private enum Had {
        case token(UInt64)
        case signal(Int32)
    }

    private mutating func waitForIt(under lease: String) throws -> Had {
        let key = "run-" + String(UInt64.random(in: .min ... .max), radix: 36) + "-\(getpid())"
        let wait = options.wait?.span ?? .seconds(86_400)
        let query = query + [("lease", lease), ("wait", "\(wait.milliseconds)ms")]
        var place = 0
        while true {
            let begun = Clock.now()
            let endpoint = asker.endpoints[place]
            let answer = try calling { () throws(ClientError) in
                try asker.acquire(kind, name, query: query, key: key, at: endpoint)
            }
            switch answer {
            case .held(let token, _): return .token(token)
            case .inVain(let problem):
                throw CommandFailure(.notHad, "\(name) is not available: \(problem)")
            case .open(let reason):
                place = (place + 1) % asker.endpoints.count
                if let number = keeper.stopSignal() { return .signal(number) }
                guard Clock.now() < keeper.safeUntil else { throw CommandFailure(.unavailable, reason) }
                let next = begun + .milliseconds(100)
                if Clock.now() < next { keeper.pause(until: next) }
            }
            try keeper.keep { client throws(ClientError) in _ = try client.renew(lease: lease) }
        }
    }

    /// Revokes the lease, which releases the lock. If that fails, the lease expires.
    private mutating func giveBack(_ lease: String) {
        do throws(ClientError) {
            _ = try keeper.client.revoke(lease: lease)
        } catch {
            let most = TimeSpan(leaseTime).defaultValueDescription
            let text =
                "parley: \(name) will be released when its lease expires, in at most \(most): \(error)\n"
            Terminal.write(text, to: STDERR_FILENO)
        }
    }
}
