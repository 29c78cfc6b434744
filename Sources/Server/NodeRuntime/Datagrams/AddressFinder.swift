// Peer URLs may contain host names. DNS lookups block, so they run on separate threads, and they are repeated
// because container addresses change.
import Diagnostics
import Platform
import Primitives

/// Resolves each peer's host name on its own thread, so that a slow or failing lookup delays only that peer.
struct AddressFinder: Sendable {
    /// Receives the addresses of a peer's `host:port`. Returns false if they could not be delivered and
    /// should be reported again.
    typealias Report = @Sendable (_ peer: NodeID, _ place: String, _ found: [SocketAddress]) -> Bool

    /// Receives the duration of each lookup and whether it succeeded.
    typealias Tell = @Sendable (_ peer: NodeID, _ place: String, Instant.Span, _ isFound: Bool) -> Void

    private let report: Report
    private let tell: Tell
    private var seekers: [NodeID: Seeker.Inboxes] = [:]

    /// Starts the threads.
    init(
        for peers: [Roster.Member], report: @escaping Report, tell: @escaping Tell = { _, _, _, _ in }
    ) throws(SystemError) {
        (self.report, self.tell) = (report, tell)
        for peer in peers { try seek(peer.id, at: peer.url) }
    }

    /// Starts resolving a peer at this URL, replacing any earlier URL.
    mutating func seek(_ peer: NodeID, at url: String) throws(SystemError) {
        let inboxes = try Seeker.Inboxes()
        let place = String(url.firstRange(of: "://").map { url[$0.upperBound...] } ?? url[...])
        let seeker = Seeker(peer: peer, place: place, inboxes: inboxes, report: report, tell: tell)
        _ = try startThread(named: "names", owning: seeker) { $0.run() }
        seekers.updateValue(inboxes, forKey: peer)?.finish()
    }

    /// Stops resolving a peer.
    mutating func forget(_ peer: NodeID) { seekers.removeValue(forKey: peer)?.finish() }

    /// Resolves a peer again. It may have moved if it did not respond, or if another node responded.
    func lookAgain(for peer: NodeID) { _ = seekers[peer]?.wishes.post(()) }

    /// Stops the threads without waiting for them, because a lookup may outlast the shutdown timeout.
    func stop() {
        for inboxes in seekers.values { inboxes.finish() }
    }
}

/// The thread that resolves one host name.
private struct Seeker: ~Copyable {
    struct Inboxes: Sendable {
        /// Wakes the thread to resolve again or to stop.
        let wishes: Mailbox<Void>
        let end: Mailbox<Void>

        init() throws(SystemError) {
            wishes = try Mailbox(capacity: 1)
            end = try Mailbox(capacity: 1)
        }

        func finish() {
            _ = end.post(())
            _ = wishes.post(())
        }
    }

    /// The minimum time between lookups, and the time between unrequested ones.
    private static let pause = Instant.Span.seconds(1), renewal = Instant.Span.seconds(30)
    /// The refresh interval after a slow or failed lookup, about which the doctor warns until the next one.
    private static let renewalInTrouble = Instant.Span.seconds(4)

    let peer: NodeID
    let place: String
    let inboxes: Inboxes
    let report: AddressFinder.Report
    let tell: AddressFinder.Tell

    consuming func run() {
        var known: Set<String> = []
        var (wished, ended): ([Void], [Void]) = ([], [])
        while ended.isEmpty {
            let start = Clock.now()
            let found = (try? SocketAddress.resolve(place)) ?? []
            let took = Clock.now() - start
            tell(peer, place, took, !found.isEmpty)
            let names = Set(found.map(\.description))
            // The last addresses stay valid while the name server is unreachable.
            if !found.isEmpty, names != known, report(peer, place, found) { known = names }
            // A numeric address never changes.
            if known == [place] { return }
            if isPlanted(.keepsFirstAddress) { return }
            let next = Clock.now() + Self.pause
            let isWell = !found.isEmpty && took < NameFigures.slow
            let renewal = isWell ? Self.renewal : Self.renewalInTrouble
            if !known.isEmpty { inboxes.wishes.wait(until: next + renewal, into: &wished) }
            wished.removeAll()
            inboxes.end.wait(until: next, into: &ended)
        }
    }
}
