import Platform
import Primitives
import Storage
import Store
import Synchronization

/// Lists `sites` and answers `parley promote` on a thread of its own, also while the standby is loading.
final class StandbyReporter: Sendable {
    private struct State {
        var status: StandbyStatus
        var failure: String?
        var records: Set<SiteRecord>?
        var announcedAt: Instant?
        var request: UInt64 = 0
        var isDone: Bool = false
    }

    static let pollInterval: Instant.TimeAmount = .seconds(1)
    static let promotionPollInterval: Instant.TimeAmount = .milliseconds(50)
    /// For how long a new request or succession is watched closely. Its command may have been killed.
    private static let requestDuration: Instant.TimeAmount = .seconds(4)
    private static let promotionDuration: Instant.TimeAmount = .seconds(60)

    private let sites: SiteDirectory
    private let cluster: ClusterID
    private let own: SiteRecord
    private let onFailure: @Sendable (String) -> Void
    private let state: Mutex<State>

    init(
        _ status: StandbyStatus, of node: String, in cluster: ClusterID, sites: SiteDirectory,
        onFailure: @escaping @Sendable (String) -> Void
    ) {
        self.sites = sites
        self.cluster = cluster
        self.onFailure = onFailure
        own = .standby(cluster, node: node)
        state = Mutex(State(status: status))
    }

    /// Nil until the first listing.
    var records: Set<SiteRecord>? { state.withLock { $0.records } }
    /// Since when the location has shown the cluster that it has a standby.
    var announcedAt: Instant? { state.withLock { $0.announcedAt } }
    /// The last request of a command.
    var request: UInt64 { state.withLock { $0.request } }
    var hasFailed: Bool { state.withLock { $0.failure != nil } }

    /// Setting it ends a failure.
    var status: StandbyStatus {
        get {
            state.withLock { state in
                var status: StandbyStatus = state.status
                status.problems += state.failure.map { [StoreProblem(site: $0)] } ?? []
                return status
            }
        }
        set { state.withLock { ($0.status, $0.failure) = (newValue, nil) } }
    }

    func fail(_ reason: String) {
        if state.withLock({ exchange(&$0.failure, with: reason) }) != reason { onFailure(reason) }
    }

    func stop() { state.withLock { $0.isDone = true } }

    func run() {
        var nextListing: Instant = .zero
        var closelyUntil: Instant = .zero
        var written: StandbyStatus?
        while !state.withLock({ $0.isDone }) {
            let now: Instant = Clock.now()
            do {
                if nextListing <= now || now < closelyUntil {
                    nextListing = now + Self.pollInterval
                    let records: Set<SiteRecord> = try sites.list()
                    for record in records.subtracting(self.records ?? []) {
                        if case .request(let id) = record {
                            state.withLock { $0.request = id }
                            closelyUntil = max(closelyUntil, now + Self.requestDuration)
                        } else if case .succession(let new) = record, new.successor == cluster,
                            !records.contains(.cut(new.identity))
                        {
                            closelyUntil = now + Self.promotionDuration
                        }
                    }
                    state.withLock { $0.records = records }
                    if !records.contains(own) { written = nil }
                }
                try write(after: &written)
            } catch {
                fail("\(error)")
                CurrentThread.sleep(for: Self.pollInterval)
            }
            CurrentThread.sleep(for: Self.promotionPollInterval)
        }
        if written != nil { try? sites.remove(own) }
    }

    private func write(after written: inout StandbyStatus?) throws {
        var status: StandbyStatus = status
        // Positions that were read for an earlier command are not final.
        status.isFrozen = status.isFrozen && status.request == request
        status.request = request
        // Without an identity, the path may be mistyped or its mount missing, so it must not be created.
        guard records?.locations.isEmpty == false,
            request != written?.request || (status.isFrozen || written?.isFrozen == true) && status != written
        else { return }
        try sites.write(own, status)
        written = status
        state.withLock { $0.announcedAt = $0.announcedAt ?? Clock.now() }
    }
}
