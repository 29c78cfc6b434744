import Cryptography
package import HTTP
package import Links
package import Platform
package import Primitives
import Synchronization

/// The credentials with which nodes authenticate each other: the operator's cluster keys and the generated
/// peer secret.
///
/// A node that lacks the secret reads a peer's ``SecretOffer`` (the secret's metadata) and requests the
/// secret. The peer sends it to the node's URL in the member list, never in the response, so only a real
/// member receives it. The node accepts only a secret that matches an offer it has read.
package final class PeerKeyring: Sendable {
    package static let path = "/peer/secret"
    private static let keyHeader = "Parley-Peer-Proof"
    private static let secretHeader = "Parley-Peer-Secret"

    /// The pending work for ``SecretExchange``, by peer name.
    struct Work: Equatable {
        var deliveries: Set<String> = []
        /// The peers whose secret seems to differ from this node's.
        var comparisons: Set<String> = []
    }

    package struct Peer: Sendable, Equatable {
        var url: String
        /// Whether the peer is a known member. A node that has only contacted this one, and is not a known
        /// member, never gets the secret.
        var isMember: Bool

        package init(url: String, isMember: Bool) {
            self.url = url
            self.isMember = isMember
        }
    }

    private struct State {
        var keys: [SharedKey]
        var keyProofs: [[UInt8]]
        var secret: PeerSecret?
        var restoreProof = RestoreProof()
        var isRequired = false
        var isOutOfDate = false
        var expected: [SecretOffer] = []
        var peers: [String: Peer] = [:]
        var work = Work()
    }

    /// Wakes the secret exchange thread when it has work to do or a secret to save.
    let wakeups: Mailbox<Void>
    private let name: String
    private let state: Mutex<State>
    private let changes = Atomic<Int>(0)

    package init(name: String, keys: [SharedKey]) throws(SystemError) {
        self.name = name
        wakeups = try Mailbox(capacity: 1)
        state = Mutex(State(keys: keys, keyProofs: keys.map { Array($0.proof.utf8) }))
    }

    // MARK: State

    /// Incremented whenever the cluster keys, the peer secret or `isRequired` change.
    package var version: Int { changes.load(ordering: .acquiring) }
    package var keys: [SharedKey] { state.withLock { $0.keys } }
    package var secret: PeerSecret? { state.withLock { $0.secret } }
    /// Whether peers must present the peer secret: as far as this node knows, user authentication is enabled
    /// and the cluster supports peer secrets.
    package var isRequired: Bool { state.withLock { $0.isRequired } }
    /// Whether this node rejects peers that lack the peer secret. An out-of-date node that has a secret also
    /// does so, because authentication may have been enabled without its knowledge.
    package var isEnforced: Bool { state.withLock { $0.isRequired || $0.isOutOfDate && $0.secret != nil } }
    var peers: [String: Peer] { state.withLock { $0.peers } }

    package func update(_ keys: [SharedKey]) {
        change { ($0.keys, $0.keyProofs) = (keys, keys.map { Array($0.proof.utf8) }) }
    }
    package func update(_ peers: [String: Peer]) { state.withLock { $0.peers = peers } }
    package func update(_ proof: RestoreProof) {
        if state.withLock({ $0.restoreProof != proof }) { change { $0.restoreProof = proof } }
    }
    func restore(_ file: PeerSecretFile) {
        change { ($0.secret, $0.isRequired) = (file.secret, file.isRequired) }
    }
    package func require(_ isRequired: Bool) { change { $0.isRequired = isRequired } }

    package func set(isOutOfDate: Bool) { state.withLock { $0.isOutOfDate = isOutOfDate } }

    /// Generates a peer secret if there is none, or if a confidential one (never sent unencrypted) is needed
    /// and the current one is not.
    package func generate(isConfidential: Bool) {
        change { state in
            guard state.secret.map({ isConfidential && !$0.summary.isConfidential }) ?? true else { return }
            state.secret = .generate(isConfidential: isConfidential)
        }
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { body(&$0) }
        changes.add(1, ordering: .releasing)
        _ = wakeups.post(())
    }

    // MARK: Requests

    /// The header fields of every request to a peer.
    package var headers: [(name: String, value: String)] {
        state.withLock { state in
            let key = state.keys.first.map { [(name: Self.keyHeader, value: $0.proof)] } ?? []
            let restore =
                state.restoreProof.headerValue.map { [(name: RestoreProof.header, value: $0)] } ?? []
            return key + restore + [
                (name: Self.secretHeader, value: "\(name) \(state.secret?.proof ?? "none")")
            ]
        }
    }

    package func presentsKey(_ request: Request) -> Bool {
        guard let presented = request.field("parley-peer-proof") else { return false }
        return state.withLock { $0.keyProofs.contains { Crypto.constantTimeEquals(presented, $0) } }
    }

    /// Returns the history ID (a cluster's random identity) that the request's ``RestoreProof`` vouches for;
    /// nil without a valid proof.
    package func restoredHistory(of request: Request) -> HistoryStamp? {
        request.field("parley-peer-restore").flatMap { value in
            state.withLock { $0.restoreProof }.verify(value)
        }
    }

    /// Whether a request proves that its sender has the peer secret. If the sender has a different secret, a
    /// comparison with that peer is scheduled.
    package func checkSecret(of request: Request) -> Bool {
        guard let field = request.field("parley-peer-secret"), let space = field.firstIndex(of: 32) else {
            return false
        }
        let proof = state.withLock { $0.secret?.proof }
        if Crypto.constantTimeEquals(field[(space + 1)...], Array((proof ?? "none").utf8)) {
            return proof != nil
        }
        compare(with: String(decoding: field[..<space], as: UTF8.self))
        return false
    }

    // MARK: Exchange

    package func compare(with peer: String) {
        let isNew = state.withLock { $0.peers[peer] != nil && $0.work.comparisons.insert(peer).inserted }
        if isNew { _ = wakeups.post(()) }
    }

    func takeWork() -> Work {
        state.withLock { state in
            defer { state.work = Work() }
            return state.work
        }
    }

    /// Allows the secret that `offer` describes to replace the current secret when it is delivered.
    func expect(_ offer: SecretOffer) {
        state.withLock { state in
            state.expected.removeAll { $0.summary.fingerprint == offer.summary.fingerprint }
            state.expected = state.expected.suffix(7) + [offer]
        }
    }

    /// Responds to a request for `/peer/secret`. The route needs no authentication: it never returns the
    /// secret, and accepts only a secret that this node expects.
    package func respond(to request: Request) -> Response {
        switch request.method {
        case .get:
            let offer = state.withLock { state in
                state.secret.map { SecretOffer(summary: $0.summary, isRequired: state.isRequired) }
            }
            guard let offer else { return Response(status: 204) }
            return Response(status: 200, contentType: "application/json", body: offer.encode())
        case .post where request.body.elementsEqual(name.utf8): return Response(status: 409)
        case .post:
            return Response(
                status: scheduleDelivery(to: String(decoding: request.body, as: UTF8.self)) ? 202 : 404)
        case .put: return Response(status: accept(request.body) ? 204 : 403)
        default:
            var response = Response(status: 405)
            response.setField("Allow", "GET, POST, PUT")
            return response
        }
    }

    private func scheduleDelivery(to member: String) -> Bool {
        guard peers[member]?.isMember == true else { return false }
        state.withLock { _ = $0.work.deliveries.insert(member) }
        _ = wakeups.post(())
        return true
    }

    private func accept(_ text: [UInt8]) -> Bool {
        let fingerprint = PeerSecret.fingerprint(of: text)
        let offer = state.withLock { $0.expected.first { $0.summary.fingerprint == fingerprint } }
        guard let offer else { return secret?.summary.fingerprint == fingerprint }
        change { state in
            state.secret = PeerSecret(
                text, createdAt: offer.summary.createdAt, isConfidential: offer.summary.isConfidential)
            state.isRequired = state.isRequired || offer.isRequired
            state.expected = []
        }
        return true
    }
}
