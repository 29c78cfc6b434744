// A command that runs for as long as something is held: a lock, the lead in an election, permits of a
// semaphore.
//
// What is held hangs on a lease of its own, which is renewed by whichever node answers. So it survives the
// death of any node, and when this program is killed it ends with the lease's time.

import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// What all commands that run something take.
struct HeldRunOptions: ParsableArguments {
    @Option(help: ArgumentHelp("For how long it is held after this program was killed.", valueName: "time"))
    var ttl = TimeSpan(.seconds(15))
    @Option(help: ArgumentHelp("How long to wait for it. (default: until it is had)", valueName: "time"))
    var wait: TimeSpan?
    @Option(help: ArgumentHelp("From SIGTERM to SIGKILL when it is lost.", valueName: "time"))
    var grace = TimeSpan(.seconds(5))
    @Argument(parsing: .postTerminator, help: "What to run, after --.") var command: [String] = []

    func check() throws {
        guard !command.isEmpty else { throw ValidationError("there is no command after --") }
        guard ttl.span >= .seconds(1), ttl.span <= .seconds(86_400) else {
            throw ValidationError("--ttl is 1s to 24h")
        }
        if let wait, wait.span > .seconds(86_400) { throw ValidationError("--wait is up to 24h") }
        guard grace.span <= .seconds(3_600) else { throw ValidationError("--grace is up to 1h") }
    }

    /// Who holds something, if nobody says: this process. Where each container has processes of its own, host
    /// and number are the same in several.
    static let owner: String = {
        var name = [CChar](repeating: 0, count: 256)
        gethostname(&name, name.count - 1)
        let host = String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        let chance = hexadecimal(UInt64.random(in: 0 ... .max), digits: 16).prefix(8)
        return "\(host):\(getpid()):\(chance)"
    }()
}

/// Waits for something, runs a command while it is held, and gives it back.
struct HeldRun: ~Copyable {
    private let kind: SeatKind
    private let name: String
    private let query: [(name: String, value: String?)]
    private let options: HeldRunOptions
    private var keeper: Keeper
    private let guardian: Guardian
    /// Asks for what is wanted, in parts that leave time to renew the lease and to hear signals.
    private var asker: ClusterClient<CurlTransport>

    /// Held for a moment longer than is counted on: when this program is killed its command has to end first.
    private var leaseTime: Instant.Span { min(options.ttl.span + .seconds(1), .seconds(86_400)) }

    /// What the command is to be told about.
    private var variable: String {
        switch kind {
        case .lock: "PARLEY_LOCK"
        case .election: "PARLEY_ELECTION"
        case .semaphore: "PARLEY_SEMAPHORE"
        }
    }

    /// What it is held with, as a `Parley-Fence` header has it.
    private func fence(_ token: UInt64) -> String {
        let encoded = percentEncoded(name.rawBytes)
        return switch kind {
        case .lock: "\(encoded)=\(token)"
        case .election: "elections/\(encoded)=\(token)"
        case .semaphore: "semaphores/\(encoded)=\(token)"
        }
    }

    /// Waits for a thing, runs the command and answers its exit code. `query` is what else to ask for it
    /// with.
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
            // The answer may be older than its coming: it is certain now.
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

    /// Ends the lease, and with it what is held. If that fails its time ends it.
    private mutating func giveBack(_ lease: String) {
        do throws(ClientError) {
            _ = try keeper.client.revoke(lease: lease)
        } catch {
            let most = TimeSpan(leaseTime).defaultValueDescription
            let text = "parley: \(name) ends with its lease, at most \(most) from now: \(error)\n"
            Terminal.write(text, to: STDERR_FILENO)
        }
    }
}
