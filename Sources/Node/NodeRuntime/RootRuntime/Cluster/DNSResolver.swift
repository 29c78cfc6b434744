// Peer URLs may contain host names. DNS lookups block, so they run on separate threads, and they are repeated
// because container addresses change.
import Diagnostics
import NodeSettings
import Platform
import Primitives
import Text

/// Resolves each peer's host name on its own thread, so that a slow or failing lookup delays only that peer.
struct DNSResolver: Sendable {
    /// Receives the addresses of a peer's `host:port`. Returns false if they could not be delivered and
    /// should be reported again.
    typealias AddressHandler =
        @Sendable (_ peer: NodeID, _ place: String, _ found: [SocketAddress]) -> Bool

    /// Receives the duration of each lookup and whether it succeeded.
    typealias LookupObserver =
        @Sendable (_ peer: NodeID, _ place: String, Instant.TimeAmount, _ isFound: Bool) -> Void

    private let onResolved: AddressHandler
    private let onLookup: LookupObserver
    private var threads: [NodeID: ResolverThread.Inboxes] = [:]

    /// Starts the threads.
    init(
        for peers: [MemberList.Member], onResolved: @escaping AddressHandler,
        onLookup: @escaping LookupObserver = { _, _, _, _ in }
    ) throws(SystemError) {
        (self.onResolved, self.onLookup) = (onResolved, onLookup)
        for peer in peers { try startResolving(peer.id, at: peer.url) }
    }

    /// Starts resolving a peer at this URL, replacing any earlier URL.
    mutating func startResolving(_ peer: NodeID, at url: String) throws(SystemError) {
        let inboxes = try ResolverThread.Inboxes()
        let hostPort: String = URLParts(url)?.address ?? url
        let thread = ResolverThread(
            peer: peer, hostPort: hostPort, inboxes: inboxes, onResolved: onResolved, onLookup: onLookup)
        _ = try startThread(named: "names", owning: thread) { $0.run() }
        threads.updateValue(inboxes, forKey: peer)?.finish()
    }

    /// Stops resolving a peer.
    mutating func stopResolving(_ peer: NodeID) { threads.removeValue(forKey: peer)?.finish() }

    /// Looks up a peer's host name again. Called when the peer may have moved: it did not respond, or another
    /// node responded at its address.
    func refresh(for peer: NodeID) { _ = threads[peer]?.wakeups.post(()) }

    /// Stops the threads without waiting for them, because a lookup may outlast the shutdown timeout.
    func stop() {
        for inboxes in threads.values { inboxes.finish() }
    }
}

/// The thread that resolves one host name.
private struct ResolverThread: ~Copyable {
    struct Inboxes: Sendable {
        /// Wakes the thread to resolve again or to stop.
        let wakeups: Mailbox<Void>
        let end: Mailbox<Void>

        init() throws(SystemError) {
            wakeups = try Mailbox(capacity: 1)
            end = try Mailbox(capacity: 1)
        }

        func finish() {
            _ = end.post(())
            _ = wakeups.post(())
        }
    }

    /// The minimum time between lookups, and the interval of the periodic refresh.
    private static let minInterval = Instant.TimeAmount.seconds(1),
        refreshInterval = Instant.TimeAmount.seconds(30)
    /// The refresh interval after a slow or failed lookup. It is short, because `parley doctor` warns about
    /// such a lookup until the next one succeeds.
    private static let retryInterval = Instant.TimeAmount.seconds(4)

    let peer: NodeID
    let hostPort: String
    let inboxes: Inboxes
    let onResolved: DNSResolver.AddressHandler
    let onLookup: DNSResolver.LookupObserver

    consuming func run() {
        var known: Set<String> = []
        var (wakeups, ended): ([Void], [Void]) = ([], [])
        while ended.isEmpty {
            let start = Clock.now()
            let found = (try? SocketAddress.resolve(hostPort)) ?? []
            let duration = Clock.now() - start
            onLookup(peer, hostPort, duration, !found.isEmpty)
            let names = Set(found.map(\.description))
            // Ignore a failed lookup, so that the last known addresses stay in use while the name server is
            // unreachable.
            if !found.isEmpty, names != known, onResolved(peer, hostPort, found) { known = names }
            // The host is a numeric IP address, so it needs no further lookups.
            if known == [hostPort] { return }
            if isPlanted(.keepsFirstAddress) { return }
            let next = Clock.now() + Self.minInterval
            let isHealthy = !found.isEmpty && duration < DNSStats.slowThreshold
            let refreshInterval = isHealthy ? Self.refreshInterval : Self.retryInterval
            if !known.isEmpty { inboxes.wakeups.wait(until: next + refreshInterval, into: &wakeups) }
            wakeups.removeAll()
            inboxes.end.wait(until: next, into: &ended)
        }
    }
}
