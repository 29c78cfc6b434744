package import Curl
package import NodeSettings
package import Platform
import Primitives

/// The thread that makes the nodes converge on one ``PeerSecret`` and saves it in the data directory.
package struct SecretExchange: ~Copyable {
    fileprivate static let secretFileName: String = "peer-secret"

    private let keyring: PeerKeyring
    private let stops: Mailbox<Void>
    private let thread: OwnedThread

    /// Loads the saved secret, and starts the thread.
    package init(
        _ keyring: PeerKeyring, _ configuration: NodeConfiguration, _ files: ClientFiles,
        _ report: @escaping @Sendable (NodeLogEvent) -> Void
    ) throws(SystemError) {
        let secretFile: CredentialFile = CredentialFile(Self.secretFileName, in: configuration.dataDirectory)
        let keyFile: CredentialFile = CredentialFile("member-key", in: configuration.dataDirectory)
        if let saved = PeerSecretFile(decoding: secretFile.contents), keyring.secret == nil {
            keyring.restore(saved)
        }
        keyring.restore(memberKey: keyFile.contents)
        let stops = try Mailbox<Void>(capacity: 1)
        let loop = ExchangeLoop(
            keyring: keyring, configuration: configuration, files: files, stop: stops, report: report,
            secretFile: secretFile, keyFile: keyFile)
        thread = try startThread(named: "peer secret", owning: loop) { $0.run() }
        (self.keyring, self.stops) = (keyring, stops)
    }

    package consuming func stop() {
        _ = stops.post(())
        _ = keyring.wakeups.post(())
        thread.join()
    }
}

extension PeerKeyring {
    /// Adopts the saved secret, for requests before the node runs.
    package func readSecret(in directory: String) {
        let file: CredentialFile = CredentialFile(SecretExchange.secretFileName, in: directory)
        if let saved = PeerSecretFile(decoding: file.contents) { restore(saved) }
    }
}

private struct ExchangeLoop: ~Copyable {
    /// The minimum time between rounds of the exchange. Any client can trigger a round, so rounds are rate
    /// limited.
    private static let pause = Instant.TimeAmount.milliseconds(20)
    private static let maxBackoff = Instant.TimeAmount.seconds(2)

    let keyring: PeerKeyring
    let configuration: NodeConfiguration
    let files: ClientFiles
    let stop: Mailbox<Void>
    let report: @Sendable (NodeLogEvent) -> Void
    var secretFile: CredentialFile
    var keyFile: CredentialFile
    var hasSaveFailed = false
    var attempts: [String: (next: Instant, backoff: Instant.TimeAmount)] = [:]
    /// The peers with which to compare secrets once their retry backoff has elapsed.
    var deferred: Set<String> = []
    var stops: [Void] = []

    consuming func run() {
        var wakeups: [Void] = []
        while !isStopped() {
            save()
            exchange(keyring.takeWork())
            if !isStopped() { stop.wait(until: Clock.now() + Self.pause, into: &stops) }
            guard !isStopped() else { break }
            var deadline = deferred.compactMap { attempts[$0]?.next }.min() ?? .never
            if hasSaveFailed { deadline = min(deadline, Clock.now() + .seconds(5)) }
            keyring.wakeups.wait(until: deadline, into: &wakeups)
            wakeups.removeAll()
        }
        save()
    }

    private mutating func isStopped() -> Bool {
        if stops.isEmpty { stop.drain(into: &stops) }
        return !stops.isEmpty
    }

    private mutating func exchange(_ work: PeerKeyring.Work) {
        let comparisons = work.comparisons.union(deferred)
        deferred = []
        guard !comparisons.isEmpty || !work.deliveries.isEmpty else { return }
        let (secret, peers) = keyring.secretAndPeers
        attempts = attempts.filter { peers[$0.key] != nil && Clock.now() < $0.value.next + Self.maxBackoff }
        // Each round uses a new client, so that no idle connections stay open.
        var client = SecretClient(keyring, name: configuration.name, files: files)
        for name in work.deliveries where !isStopped() {
            guard let secret, let peer = peers[name], peer.isMember else { continue }
            client.deliver(secret, to: peer.url)
        }
        for name in comparisons where !isStopped() {
            guard let peer = peers[name] else { continue }
            guard Clock.now() >= attempts[name]?.next ?? .zero else {
                deferred.insert(name)
                continue
            }
            compare(secret, with: peer, among: peers, &client)
            let backoff = attempts[name].map { min($0.backoff * 2, Self.maxBackoff) } ?? Self.pause
            attempts[name] = (Clock.now() + backoff, backoff)
        }
    }

    /// Compares this node's secret with a peer's. If this node's secret takes precedence, the peer sees the
    /// mismatch in this request and starts its own comparison.
    private func compare(
        _ secret: PeerSecret?,
        with peer: PeerKeyring.Peer, among peers: [String: PeerKeyring.Peer], _ client: inout SecretClient
    ) {
        switch client.offer(at: peer.url) {
        case .offer(let offer):
            if peer.isMember, keyring.recordRemoval(in: offer) { return }
            // A peer that has missed a removal may not know this node, and so would never ask it.
            if peer.isMember, let secret, offer.summary.epoch < secret.summary.epoch {
                return client.deliver(secret, to: peer.url)
            }
            let isWanted =
                keyring.secret.map { peer.isMember && offer.summary.supersedes($0.summary) } ?? true
            if isWanted { _ = client.request(offer, from: peer.url, isMember: peer.isMember) }
        case .noSecret where keyring.secret == nil:
            keyring.generate(isConfidential: peers.values.allSatisfy { $0.url.hasPrefix("https:") })
        case .noSecret, .rejected, .failed: break
        }
    }

    private mutating func save() {
        guard let secret = keyring.secret else { return }
        let file = PeerSecretFile(secret: secret, isRequired: keyring.isRequired)
        do throws(SystemError) {
            try secretFile.save(file.encode())
            try keyFile.save(keyring.memberKey)
            hasSaveFailed = false
        } catch {
            if !hasSaveFailed { report(.warning("can't save the peer secret: \(error)")) }
            hasSaveFailed = true
        }
    }
}
