package import CLISupport
import Glibc
import JSON
package import ParleyClient
import Platform
import Primitives

/// Copies the keys, leases, roles and users between an etcd cluster and a Parley cluster.
package struct Migration {
    package enum Direction { case fromEtcd, toEtcd }

    package struct Options {
        package var follows = false, replaces = false, copiesUsers = true
        /// Parley's etcd ports; nil for those in its member list.
        package var ports: [Endpoint]?
        package init() {}
    }

    package struct Report {
        package var keys = 0, leases = 0, roles = 0, users = 0
        package var sourceRevision: Int64 = 0, targetRevision: Int64 = 0
        /// The number of roles and users that could not be copied. Each has been reported.
        package var omissions = 0
    }

    private static let pollInterval = Instant.TimeAmount.milliseconds(200)
    /// How often the copy catches up with the source while it reads pages.
    private static let catchUpInterval = Instant.TimeAmount.seconds(2)
    private static let maxLeasedBytes = 2 << 30

    private let direction: Direction
    private let options: Options
    private var parley: ParleyCluster
    private let source: GatewayClient, target: GatewayClient
    private var reader: KeyReader
    private var writer: KeyWriter
    private var copier: UserCopier
    private let initialCounts: (source: Int, target: Int)
    /// The keys with leases. They are written last, because clients renew leases only after the cut-over.
    private var leased: [[UInt8]: EtcdKeyValue] = [:]
    private var leasedBytes = 0
    private var report = Report()
    private var hasWritten = false

    package static func run(
        _ direction: Direction, etcd: EtcdConnection, parley: ClusterClient<CurlTransport>, _ options: Options
    ) throws(CommandFailure) -> Report {
        var migration: Migration
        do { migration = try Migration(direction, etcd, ParleyCluster(client: parley), options) } catch {
            throw failure(error)
        }
        do { try migration.run() } catch {
            var failure = failure(error)
            if migration.hasWritten {
                failure.message += "; the copy is incomplete, and --replace starts it over"
            }
            throw failure
        }
        return migration.report
    }

    private static func failure(_ error: any Error) -> CommandFailure {
        if let error = error as? ClientError { return CommandFailure(error) }
        guard let error = error as? GatewayError else {
            return error as? CommandFailure ?? CommandFailure(.failure, "\(error)")
        }
        return CommandFailure(
            error.isTransient ? .unavailable : .failure, "\(error.cluster): \(error.message)\(error.hint)")
    }

    private init(_ direction: Direction, _ etcd: EtcdConnection, _ parley: ParleyCluster, _ options: Options)
        throws
    {
        (self.direction, self.parley, self.options) = (direction, parley, options)
        let own = try self.parley.gateway(at: options.ports, timeout: etcd.timeout)
        let other = GatewayClient(name: "etcd", etcd)
        (source, target) = direction == .fromEtcd ? (other, own) : (own, other)
        let (from, to) = (try source.countKeys(), try target.countKeys())
        guard source.clusterID != target.clusterID else {
            throw CommandFailure.usage(
                "the source and the target are the same cluster, or have the same cluster ID")
        }
        guard to.count == 0 || options.replaces else {
            throw CommandFailure(
                .failure, "\(target.name) is not empty (keys: \(to.count)); --replace deletes its keys first")
        }
        reader = KeyReader(source, at: from.revision)
        writer = KeyWriter(target, direction == .fromEtcd ? .importing : .transactions, at: to.revision)
        copier = UserCopier(from: source, to: target)
        initialCounts = (from.count, to.count)
    }

    private mutating func run() throws {
        // These fail without the necessary permissions, before any key is deleted.
        try writer.advance(past: reader.revision)
        try copyUsers()
        hasWritten = true
        if initialCounts.target > 0 {
            try writer.deleteAll()
            // This discards the history, which still holds the deleted keys.
            try writer.advance(past: reader.revision)
        }
        log("copying from \(source.name) at revision \(reader.revision) (keys: \(initialCounts.source))")
        try copyPages()
        if options.follows {
            try follow()
            try copyUsers()
        }
        try catchUp()
        try writer.advance(past: reader.revision)
        let expected = try source.countKeys(at: reader.revision).count
        try copyLeases()
        report.keys = try target.countKeys().count
        guard report.keys == expected else {
            throw CommandFailure(.failure, "\(target.name) has \(report.keys) keys instead of \(expected)")
        }
        (report.sourceRevision, report.targetRevision) = (reader.revision, writer.revision)
        if let latest = try? source.revision(), latest > reader.revision {
            log(
                "warning: \(source.name) has changed since the copy, by a write or by an expired lease"
            )
        }
    }

    private func log(_ text: String) { Terminal.write("parley: \(text)\n", to: STDERR_FILENO) }

    // MARK: Keys

    private mutating func copyPages() throws {
        var (progress, count, nextCatchUp) = (ProgressReporter(), 0, Clock.now() + Self.catchUpInterval)
        defer { progress.finish() }
        while let page = try reader.nextPage() {
            try holdLeased(page)
            try writer.write(page.filter { $0.lease == 0 }, at: reader.revision)
            count += page.count
            progress.show("copied", count, of: initialCounts.source, "keys")
            guard Clock.now() >= nextCatchUp else { continue }
            try catchUp()
            nextCatchUp = Clock.now() + Self.catchUpInterval
        }
    }

    private mutating func catchUp() throws {
        let latest = try source.revision()
        guard latest >= reader.revision else {
            throw source.failure(.unknown, "its revision has gone back from \(reader.revision) to \(latest)")
        }
        while reader.revision < latest {
            let changes = try reader.changes(upTo: latest)
            try holdLeased(changes)
            try writer.write(changes.map { $0.lease == 0 ? $0 : .deletion(of: $0.key) }, at: reader.revision)
        }
    }

    /// Copies changes until SIGINT or SIGTERM.
    private mutating func follow() throws {
        let signals = try SignalSource([.interrupt, .terminate])
        try catchUp()
        log(
            "following \(source.name); to cut over, stop its clients and press Ctrl-C"
        )
        while signals.next() == nil {
            usleep(UInt32(Self.pollInterval.milliseconds * 1_000))
            try writer.requireUnchanged()
            try catchUp()
        }
        // A further signal aborts the cut-over.
        while signals.next() != nil {}
        var none = sigset_t()
        sigemptyset(&none)
        pthread_sigmask(SIG_SETMASK, &none, nil)
    }

    // MARK: Leases and users

    private mutating func holdLeased(_ changes: [EtcdKeyValue]) throws {
        for change in changes {
            leasedBytes -= leased.removeValue(forKey: change.key)?.byteCount ?? 0
            guard change.lease != 0 else { continue }
            leased[change.key] = change
            leasedBytes += change.byteCount
        }
        guard leasedBytes <= Self.maxLeasedBytes else {
            throw CommandFailure(
                .failure, "the keys with leases need more than \(Self.maxLeasedBytes >> 30) GiB")
        }
    }

    private mutating func copyLeases() throws {
        let keyOfLease = Dictionary(leased.values.map { ($0.lease, $0.key) }) { first, _ in first }
        let listed = (try source.call("/lease/leases").items("leases") ?? []).map { $0.int64("ID") }
        var seconds: [Int64: Int64] = [:]
        for id in Set(listed).union(keyOfLease.keys) {
            let granted = try source.call("/lease/timetolive", ["ID": .int64(id)]).int64("grantedTTL")
            if granted > 0 {
                seconds[id] = granted
            } else if let key = keyOfLease[id] {
                // A lease that has ended since the copy's revision ends as soon as possible in the target.
                seconds[id] = try (direction == .toEtcd ? parley.leaseSeconds(ofKey: key) : nil) ?? 1
            }
        }
        // The order of creation decides who holds a lock.
        let keys = leased.values.sorted { $0.createRevision < $1.createRevision }
        try writer.write(keys, leases: seconds, at: reader.revision)
        try writer.grant(seconds.filter { keyOfLease[$0.key] == nil }, at: reader.revision)
        try writer.renewLeases(at: reader.revision)
        report.leases = seconds.count
    }

    private mutating func copyUsers() throws {
        guard options.copiesUsers else { return }
        try copier.run()
        copier.omissions.forEach(log)
        (report.roles, report.users, report.omissions) = (
            copier.roles.count, copier.users.count, copier.omissions.count
        )
    }
}
