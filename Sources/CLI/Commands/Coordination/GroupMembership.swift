// Keeps this process a member of a worker group, among which the cluster divides partitions. The membership
// survives the failure of any node, because lease renewals and assignment polls fail over.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives

/// This process's membership of a group.
struct GroupMembership: ~Copyable {
    private let path: String
    private let worker: String
    private let lease: String
    private let timeToLive: Instant.TimeAmount
    private let signals: SignalSource
    private var client: ClusterClient<CurlTransport>
    /// The generation (version number) of the last printed partition assignment.
    private var generation: UInt64 = 0
    /// When the last successful lease renewal was sent.
    private var renewedAt: Instant
    /// When the last successful assignment poll was sent.
    private var polledAt: Instant
    /// The group's revocation timeout: how long a member may keep working on a partition that was revoked.
    /// This process counts it from its last poll, because a partition may have been revoked right after that
    /// poll.
    private var revocation = Instant.TimeAmount.zero
    /// Whether another process has taken over this member's name in the group.
    private var isFenced = false

    /// When to give up, which leaves the downstream process time to stop. The revocation timeout counts from
    /// the last poll, because a partition may have been revoked right after it.
    private var validUntil: Instant {
        min(
            renewedAt + HoldTiming(lifetime: timeToLive).validity,
            polledAt + HoldTiming(lifetime: revocation).validity)
    }

    /// Joins the group, prints the member's assignments, and keeps the membership alive.
    static func run(_ request: ParleyRequest, path: String, worker: String, _ connection: ClientOptions)
        throws
    {
        let signals = try withSystemErrors("cannot set up signal handling") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp])
        }
        var client = try connection.client()
        if let lease = try lease(of: worker, in: path, &client) {
            var holder = CurrentHolder(name: worker, lease: lease)
            while try holder.hasLease(&client) {
                usleep(UInt32(CurrentHolder.pollInterval.microseconds))
                if let signal = signals.next() { throw ExitCode(128 + signal.number) }
            }
        }
        let requestedAt = Clock.now()
        let response = try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
        guard response.status == 201 else {
            throw CommandFailure(
                .notAcquired,
                """
                another process has the name \(worker) in this group; stop that process or use a different \
                member name
                """
            )
        }
        guard let json = try? JSONValue(parsing: response.body), let lease = json.text("lease"),
            let milliseconds = json.number("ttl_ms")
        else { throw CommandFailure(.failure, "the response to the join request is malformed") }
        var membership = GroupMembership(
            path, worker, lease, .milliseconds(Int(milliseconds)), since: requestedAt, signals,
            ClusterClient(endpoints: client.endpoints, timeout: client.timeout, transport: CurlTransport()))
        let first = try withClientErrors { () throws(ClientError) in try membership.pollAssignment(wait: nil)
        }
        try membership.maintain(first)
    }

    /// Returns the lease of an existing member with this name.
    private static func lease(
        of worker: String, in path: String, _ client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> String? {
        let response = try withClientErrors { () throws(ClientError) in
            try client.perform(ParleyRequest("GET", path))
        }
        guard response.status == 200 else { return nil }
        let json = try withClientErrors { () throws(ClientError) in try response.json() }
        return json.items("members")?.first { $0.text("worker") == worker }?.text("lease")
    }

    private init(
        _ path: String, _ worker: String, _ lease: String, _ timeToLive: Instant.TimeAmount,
        since requestedAt: Instant, _ signals: consuming SignalSource, _ client: ClusterClient<CurlTransport>
    ) {
        (self.path, self.worker, self.lease, self.timeToLive) = (path, worker, lease, timeToLive)
        (renewedAt, polledAt) = (requestedAt, requestedAt)
        self.signals = signals
        self.client = client
    }

    /// Prints each new assignment until the program is interrupted, then leaves the group. Throws if the
    /// membership has ended or may have ended.
    private mutating func maintain(_ first: [UInt8]?) throws {
        var assignment = first
        var outage = OutageReporter()
        while !isFenced, signals.next() == nil {
            // Print the assignment for the downstream process that works on the partitions. A closed pipe
            // means that it has exited, so leave the group. After any other write error it may still be
            // working, so throw and let the membership expire.
            if let line = assignment, try !Terminal.tryWrite(withTrailingNewline(line)) { break }
            assignment = nil
            do throws(ClientError) {
                let now = Clock.now()
                if now >= renewedAt + HoldTiming(lifetime: timeToLive).renewalInterval {
                    _ = try client.renewing(within: validUntil - now) { [lease] client throws(ClientError) in
                        try client.renew(lease: lease)
                    }
                    renewedAt = now
                }
                // Use a third of the shorter time limit per request, to leave time for trying another node
                // before this member must stop working.
                let third: Instant.TimeAmount = .milliseconds(
                    Int(min(timeToLive, revocation).milliseconds / 3))
                client.timeout = max(.milliseconds(1), min(third, validUntil - Clock.now()))
                // Keep each long poll short, so that signals are handled promptly. The poll must also end
                // within one endpoint's share of the client timeout, which is divided among the endpoints.
                let share = client.timeout.milliseconds / Int64(client.endpoints.count)
                assignment = try pollAssignment(wait: max(1, min(share / 2, 1_000)))
                outage.succeeded()
            } catch {
                if case .refused(let problem) = error, problem.status != 429 { throw CommandFailure(error) }
                guard Clock.now() < validUntil else { throw CommandFailure(error) }
                outage.failed(error)
                usleep(50_000)
            }
        }
        guard !isFenced else {
            throw CommandFailure(
                .notFound,
                "another process has joined the group as \(worker): stop all work on this member's partitions"
            )
        }
        guard closeOutput(waiting: HoldTiming.defaultGrace) else {
            let text: String = "parley: the output is still being read, so the membership is left to expire\n"
            return Terminal.write(text, to: STDERR_FILENO)
        }
        _ = try withClientErrors { () throws(ClientError) in try client.revoke(lease: lease) }
    }

    /// Tells the reader of a pipe to stop, and returns whether it has ended in time.
    private func closeOutput(waiting timeout: Instant.TimeAmount) -> Bool {
        var status: stat = stat()
        guard fstat(STDOUT_FILENO, &status) == 0, status.st_mode & S_IFMT == S_IFIFO else { return true }
        // `O_PATH` names the pipe without being one of its ends.
        let pathOnly: Int32 = 0o10_000_000
        let handle: Int32 = open("/proc/self/fd/1", pathOnly)
        let null: Int32 = open("/dev/null", O_WRONLY)
        guard handle >= 0, null >= 0 else { return false }
        // A shell may have passed the pipe under further numbers, such as standard error's.
        for number in STDOUT_FILENO..<256 where number != handle {
            var other: stat = stat()
            guard fstat(number, &other) == 0, (other.st_dev, other.st_ino) == (status.st_dev, status.st_ino)
            else { continue }
            dup2(null, number)
        }
        let end: Instant = Clock.now() + timeout
        while Clock.now() < end {
            let writer: Int32 = open("/proc/self/fd/\(handle)", O_WRONLY | O_NONBLOCK)
            guard writer >= 0 else { return errno == ENXIO }
            var request: pollfd = pollfd(fd: writer, events: 0, revents: 0)
            let hasEnded: Bool = poll(&request, 1, 0) > 0
            close(writer)
            if hasEnded { return true }
            usleep(20_000)
        }
        return false
    }

    /// Polls for this member's partition assignment and returns it, or nil if it is unchanged. With `wait`,
    /// the node waits up to that many milliseconds for a change.
    private mutating func pollAssignment(wait: Int64?) throws(ClientError) -> [UInt8]? {
        let requestedAt = Clock.now()
        let request = ParleyRequest(
            "GET", path + "/assignment",
            query: [("worker", worker), ("after", "\(generation)")]
                + (wait.map { [("wait", "\($0)ms")] } ?? []))
        let response = try client.sendChecked(request)
        guard let json = try? JSONValue(parsing: response.body), let next = json.number("generation"),
            let revocation = json.number("revocation_ms")
        else { return nil }
        // A different lease means that another process has replaced this member.
        isFenced = json.text("lease") != lease
        guard !isFenced else { return nil }
        polledAt = requestedAt
        self.revocation = .milliseconds(Int(revocation))
        guard next > generation else { return nil }
        generation = next
        return response.body
    }
}
