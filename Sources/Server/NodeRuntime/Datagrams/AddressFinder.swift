// Peers are given by URLs whose hosts may be names, and names are looked up by blocking: so threads do that,
// again and again, because addresses change where containers come and go.
import Diagnostics
import Platform
import Primitives

/// Looks the peers' names up, each on a thread of its own: a slow name server and a dead name hold up nothing
/// but that name.
struct AddressFinder: Sendable {
    /// Takes what a peer's `host:port` stands for; false if it could not, and wants to be told again.
    typealias Report = @Sendable (_ peer: NodeID, _ place: String, _ found: [SocketAddress]) -> Bool

    /// Is told how a name was looked up: how long that took, and whether anything was found.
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

    /// Looks for a peer at this URL from now on.
    mutating func seek(_ peer: NodeID, at url: String) throws(SystemError) {
        let inboxes = try Seeker.Inboxes()
        let place = String(url.firstRange(of: "://").map { url[$0.upperBound...] } ?? url[...])
        let seeker = Seeker(peer: peer, place: place, inboxes: inboxes, report: report, tell: tell)
        _ = try startThread(named: "names", owning: seeker) { $0.run() }
        seekers.updateValue(inboxes, forKey: peer)?.finish()
    }

    /// Looks for a peer no more.
    mutating func forget(_ peer: NodeID) { seekers.removeValue(forKey: peer)?.finish() }

    /// A peer did not answer, or somebody else did: it may have moved.
    func lookAgain(for peer: NodeID) { _ = seekers[peer]?.wishes.post(()) }

    /// Ends the threads. Nobody waits for that: to look a name up may take longer than a node may take to
    /// stop.
    func stop() {
        for inboxes in seekers.values { inboxes.finish() }
    }
}

/// The thread that looks one name up.
private struct Seeker: ~Copyable {
    struct Inboxes: Sendable {
        /// Rings when the thread should look again, or see that it is to end.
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

    /// How long it waits before it looks again: at least, and if nobody asks for it.
    private static let pause = Instant.Span.seconds(1), renewal = Instant.Span.seconds(30)
    /// The latter after a slow answer or none, of which the doctor warns until the next one.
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
            // What was found once stays good while the name server is away.
            if !found.isEmpty, names != known, report(peer, place, found) { known = names }
            // Numbers stay what they are.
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
