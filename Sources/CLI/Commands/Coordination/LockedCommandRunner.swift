// Runs a command while holding a lock, an election's leadership or semaphore permits.
//
// The lock is attached to a dedicated lease, which is renewed through any available node. The lock therefore
// survives the failure of any node, and expires with the lease if this program is killed.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// The options of the commands that run a program under a lock.
struct LockedCommandOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "How long the command may run without a renewal of the lock, leadership or permits.",
            valueName: "time"))
    var ttl = DurationArgument(.seconds(15))
    @Option(
        help: ArgumentHelp(
            "How long to wait for the lock, leadership or permits. (default: until acquired)",
            valueName: "time"))
    var wait: DurationArgument?
    @Option(
        help: ArgumentHelp(
            """
            The time from SIGTERM to SIGKILL when the command is stopped because the lock, leadership or \
            permits were lost. (default: a third of --ttl, at most 5s)
            """,
            valueName: "time"))
    var grace: DurationArgument?
    @Argument(parsing: .postTerminator, help: "The command to run, after --.") var command: [String] = []

    func check() throws {
        guard !command.isEmpty else { throw ValidationError("there is no command after --") }
        guard ttl.span >= .seconds(1), ttl.span <= .seconds(86_400) else {
            throw ValidationError("--ttl must be from 1s to 24h")
        }
        if let wait, wait.span > .seconds(86_400) { throw ValidationError("--wait must be at most 24h") }
        try validateGrace(grace)
    }

    /// The default owner name. It has a random suffix, because containers can share a host name and a process
    /// ID.
    static let defaultOwner: String = {
        var name = [CChar](repeating: 0, count: 256)
        gethostname(&name, name.count - 1)
        let host = String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
        let suffix = hexadecimal(UInt64.random(in: 0 ... .max), digits: 16).prefix(8)
        return "\(host):\(getpid()):\(suffix)"
    }()
}

func validateGrace(_ grace: DurationArgument?) throws {
    if let grace, grace.span > .seconds(3_600) { throw ValidationError("--grace must be at most 1h") }
}

/// A place in a lock's queue. A wait without a limit takes a new one whenever the server's limit has passed.
struct LockWait {
    private static let serverLimit: Instant.TimeAmount = .seconds(86_400)
    /// Leaves room for a node's clock that runs faster than the client's.
    private static let minElapsed: Instant.TimeAmount = .seconds(43_200)

    /// The idempotency key, which keeps the place across attempts.
    private(set) var key: String = LockWait.newKey()
    private let limit: Instant.TimeAmount?
    private let startedAt: Instant

    init(limit: Instant.TimeAmount?, at now: Instant) {
        self.limit = limit
        startedAt = now
    }

    var duration: Instant.TimeAmount { limit ?? Self.serverLimit }

    private static func newKey() -> String {
        "run-" + String(UInt64.random(in: .min ... .max), radix: 36) + "-\(getpid())"
    }

    /// Returns the `wait` for a new place in the queue, after the cluster has ended the last one.
    mutating func requeue(at now: Instant) -> Instant.TimeAmount {
        key = Self.newKey()
        return limit.map { max(.zero, $0 - (now - startedAt)) } ?? Self.serverLimit
    }

    /// Returns whether to queue again after the server has ended the wait.
    mutating func restart(at now: Instant) -> Bool {
        guard limit == nil, now - startedAt >= Self.minElapsed else { return false }
        self = LockWait(limit: nil, at: now)
        return true
    }
}

/// Acquires a lock, runs a command while holding it, and releases it.
struct LockedCommandRunner: ~Copyable {
    private let kind: LockKind
    private let name: String
    private let query: [(name: String, value: String?)]
    private let options: LockedCommandOptions
    private var keepAlive: KeepAlive
    private let reaper: ProcessReaper
    /// A separate client for acquire requests. Its timeout is short, so that the lease can be renewed and
    /// signals handled between attempts.
    private var acquireClient: ClusterClient<CurlTransport>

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
        _ kind: LockKind, _ name: String, query: [(name: String, value: String?)],
        _ options: LockedCommandOptions,
        _ connection: ClientOptions
    ) throws {
        let client = try connection.client()
        let shard = try client.forShard(of: ParleyRequest.path(kind.path, name))
        let timing: HoldTiming = HoldTiming(outlasting: options.ttl.span, grace: options.grace?.span)
        let keepAlive = try KeepAlive(shard, timing: timing)
        var run = LockedCommandRunner(kind, name, query, options, keepAlive, try startReaper())
        let code = try run.run(childEndpoints: client.endpoints)
        if code != 0 { throw ExitCode(code) }
    }

    private init(
        _ kind: LockKind, _ name: String, _ query: [(name: String, value: String?)],
        _ options: LockedCommandOptions, _ keepAlive: consuming KeepAlive, _ reaper: ProcessReaper
    ) {
        (self.kind, self.name, self.query, self.options) = (kind, name, query, options)
        let timeout = min(
            Instant.TimeAmount.milliseconds(Int(options.ttl.span.milliseconds / 3)), .seconds(2))
        acquireClient = ClusterClient(
            endpoints: keepAlive.client.endpoints, timeout: timeout, transport: CurlTransport())
        self.keepAlive = keepAlive
        self.reaper = reaper
    }

    private mutating func run(childEndpoints: [Endpoint]) throws -> Int32 {
        let requestedAt = Clock.now()
        let lease = try grantLease()
        keepAlive.begin(since: requestedAt)
        // The lock takes as long to write as the lease did.
        let third: Instant.TimeAmount = .milliseconds(Int(options.ttl.span.milliseconds / 3))
        acquireClient.timeout = max(acquireClient.timeout, min((Clock.now() - requestedAt) * 2, third))
        let token: UInt64
        do {
            switch try acquire(under: lease) {
            case .token(let acquired): token = acquired
            case .signal(let number):
                release(lease)
                return 128 + number
            }
            // The response may have been delayed, so confirm that the lock is still held.
            try keepAlive.renewIfDue(isDue: true) { [kind, name] client throws(ClientError) in
                try client.renew(kind, name, token: token)
            }
        } catch {
            release(lease)
            throw error
        }
        let environment = ChildEnvironment(
            [(variable, name), ("PARLEY_FENCE", fence(token))], fencingToken: token,
            endpoints: childEndpoints)
        let grace: Instant.TimeAmount = options.grace?.span ?? HoldTiming.defaultGrace
        let end = keepAlive.run(
            options.command, environment: environment, grace: grace, reaper: reaper, keeping: name
        ) { [kind, name] client throws(ClientError) in try client.renew(kind, name, token: token) }
        guard case .exited(let code) = end else {
            // The successor of a broken lock need not wait for the lease to expire.
            _ = try? keepAlive.client.renewing(within: .seconds(1)) { client throws(ClientError) in
                var request: ParleyRequest = ParleyRequest("DELETE", ParleyRequest.path("/leases", lease))
                request.isIdempotent = true
                return try client.perform(request)
            }
            throw CommandFailure(.lost, "\(name) was lost, and the command stopped")
        }
        release(lease)
        return code
    }

    /// Creates the lock's lease and returns its ID.
    private mutating func grantLease() throws(CommandFailure) -> String {
        let leaseOptions = LeaseOptions(timeToLive: keepAlive.timing.lifetime, name: "\(variable) \(name)")
        do throws(ClientError) {
            return try keepAlive.client.grant(leaseOptions).id
        } catch {
            guard case .refused(var problem) = error, problem.code == "permission_denied" else {
                throw CommandFailure(error)
            }
            // The permission for a lock includes its lease, so the missing permission is usually the lock's.
            let resource = "\(kind.path.dropFirst()):\(name)"
            let check = ParleyRequest(
                "GET", "/auth/check", query: [("action", "acquire"), ("resource", resource)])
            let isAllowed = (try? keepAlive.client.sendChecked(check).json())?["allowed"]?.bool
            problem.detail =
                isAllowed == false
                ? "this user or token has no permission to acquire \(resource)"
                : "cannot create the lease for \(resource): \(problem.detail)"
            throw CommandFailure(.refused(problem))
        }
    }

    private enum Acquisition {
        case token(UInt64)
        case signal(Int32)
    }

    private mutating func acquire(under lease: String) throws -> Acquisition {
        var wait: LockWait = LockWait(limit: options.wait?.span, at: Clock.now())
        var duration: Instant.TimeAmount = wait.duration
        var index = 0
        while true {
            let startedAt = Clock.now()
            let endpoint = acquireClient.endpoints[index]
            let query = self.query + [("lease", lease), ("wait", "\(duration.milliseconds)ms")]
            let response = try withClientErrors { () throws(ClientError) in
                try acquireClient.acquire(kind, name, query: query, idempotencyKey: wait.key, at: endpoint)
            }
            switch response {
            case .held(let token, _): return .token(token)
            case .inVain(let problem) where problem.code == "grant_ended":
                duration = wait.requeue(at: Clock.now())
            case .inVain(let problem):
                guard wait.restart(at: Clock.now()) else {
                    throw CommandFailure(.notAcquired, "\(name) is not available: \(problem)")
                }
            case .open(let reason):
                index = (index + 1) % acquireClient.endpoints.count
                if let number = keepAlive.stopSignal() { return .signal(number) }
                guard Clock.now() < keepAlive.validUntil else { throw CommandFailure(.unavailable, reason) }
                let next = startedAt + .milliseconds(100)
                if Clock.now() < next { keepAlive.pause(until: next) }
            }
            try keepAlive.renewIfDue { client throws(ClientError) in _ = try client.renew(lease: lease) }
        }
    }

    /// Revokes the lease, which releases the lock. If the request fails, the lock is released when the lease
    /// expires.
    private mutating func release(_ lease: String) {
        do throws(ClientError) {
            _ = try keepAlive.client.revoke(lease: lease)
        } catch {
            let ttl = DurationArgument(keepAlive.timing.lifetime).defaultValueDescription
            let text =
                """
                parley: could not release \(name): \(error); it will be released when its lease expires, in \
                at most \(ttl)\n
                """
            Terminal.write(text, to: STDERR_FILENO)
        }
    }
}
