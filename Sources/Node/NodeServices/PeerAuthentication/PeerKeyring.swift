package import HTTP
package import Messaging
package import Platform
package import Primitives
import Security
import Store
import Synchronization

/// The credentials with which nodes authenticate each other: the operator's cluster keys and the generated
/// peer secret.
///
/// A node that lacks the secret reads a peer's ``SecretOffer`` (the secret's metadata) and requests the
/// secret. The peer sends it to the node's URL in the member list, never in the response, so only a real
/// member receives it. The node accepts only a secret that matches an offer it has read, or that has
/// replaced its own. `PeerFormat.md` describes the replacement.
package final class PeerKeyring: Sendable {
    package static let path = "/peer/secret"
    private static let keyHeader = "Parley-Peer-Proof"
    private static let secretHeader = "Parley-Peer-Secret"
    private static let previousHeader: String = "Parley-Peer-Previous"
    private static let memberKeyHeader: String = "Parley-Member-Key"
    /// Enough for a ``Revocation`` with a gap at each member and expired host.
    package static let maxBodyBytes: Int = 48 << 10
    /// The milliseconds for which a replaced secret stays valid, while its successor spreads.
    private static let minOverlap: Int64 = 10_000
    private static let overlapPerPeer: Int64 = 100

    /// A replaced secret that is still valid.
    private struct Overlap {
        let secret: PeerSecret
        let end: Instant
        /// Until then it encrypts the datagrams, which cannot carry both secrets as requests do.
        var encryptsUntil: Instant?
    }

    /// The pending work for ``SecretExchange``, by peer name.
    struct Work: Equatable {
        var deliveries: Set<String> = []
        /// The peers whose secret seems to differ from this node's.
        var comparisons: Set<String> = []
    }

    package struct Peer: Sendable, Equatable {
        var id: NodeID
        var url: String
        /// Whether the peer is a known member. A node that has only contacted this one, and is not a known
        /// member, never gets the secret.
        var isMember: Bool

        package init(id: NodeID, url: String, isMember: Bool) {
            self.id = id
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
        var overlap: Overlap?
        var memberKey: [UInt8] = PeerSecret.randomText()
        var memberKeys: [String: String] = [:]
        var localID: NodeID = .zero
        var history: HistoryStamp = HistoryStamp()
        /// This node's ID, if a member's secret has revoked it.
        var removedID: NodeID?

        func isRevoked(_ node: NodeID, by summary: PeerSecret.Summary?) -> Bool {
            summary?.revocation?.includes(node, of: history) == true
        }

        mutating func adopt(_ new: PeerSecret) {
            overlap = nil
            if let old = secret, new.summary.epoch > 0 {
                let length: Int64 = PeerKeyring.minOverlap + PeerKeyring.overlapPerPeer * Int64(peers.count)
                // Counted from the secret's creation, so that a node that returns later grants no overlap.
                let age: Int64 = min(length, max(0, Clock.wallTime().milliseconds &- new.summary.createdAt))
                overlap = Overlap(
                    secret: old, end: Clock.now() + .milliseconds(Int(length - age)),
                    encryptsUntil: age < length / 2 ? Clock.now() + .milliseconds(Int(length / 2 - age)) : nil
                )
            }
            secret = new
            expected = []
        }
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

    /// Incremented whenever ``headers``, the keys for datagrams or `isRequired` change.
    package var version: Int { changes.load(ordering: .acquiring) }
    package var keys: [SharedKey] { state.withLock { $0.keys } }
    package var secret: PeerSecret? { state.withLock { $0.secret } }
    /// Whether peers must present the peer secret: as far as this node knows, user authentication is enabled.
    package var isRequired: Bool { state.withLock { $0.isRequired } }
    /// Whether this node rejects peers that lack the peer secret. An out-of-date node that has a secret also
    /// does so, because authentication may have been enabled without its knowledge.
    package var isEnforced: Bool { state.withLock { $0.isRequired || $0.isOutOfDate && $0.secret != nil } }

    /// The secret, and the peers that it has not revoked. A secret that is read later may revoke more.
    var secretAndPeers: (secret: PeerSecret?, peers: [String: Peer]) {
        state.withLock { state in
            (state.secret, state.peers.filter { !state.isRevoked($0.value.id, by: state.secret?.summary) })
        }
    }

    /// The secrets that decrypt datagrams. The first one encrypts.
    package var datagramSecrets: [[UInt8]] {
        state.withLock { state in
            let texts: [[UInt8]] = [state.secret, state.overlap?.secret].compactMap { $0?.text.bytes }
            return state.overlap?.encryptsUntil == nil ? texts : Array(texts.reversed())
        }
    }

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

    package func set(isOutOfDate: Bool) {
        if state.withLock({ $0.isOutOfDate != isOutOfDate }) { change { $0.isOutOfDate = isOutOfDate } }
    }

    package func set(localID: NodeID, history: HistoryStamp) {
        state.withLock {
            $0.localID = localID
            $0.history = history
        }
    }

    /// Generates a peer secret if there is none, or if a confidential one (never sent unencrypted) is needed
    /// and the current one is not.
    package func generate(isConfidential: Bool) {
        change { state in
            guard state.secret.map({ isConfidential && !$0.summary.isConfidential }) ?? true else { return }
            if let old = state.secret, let revocation = old.summary.revocation {
                state.adopt(old.successor(revoking: revocation, isConfidential: isConfidential))
            } else {
                state.secret = .generate(isConfidential: isConfidential)
            }
        }
    }

    private func change(_ body: (inout State) -> Void) {
        state.withLock { body(&$0) }
        announceChange()
    }

    private func announceChange() {
        changes.add(1, ordering: .releasing)
        _ = wakeups.post(())
    }

    // MARK: Replacement

    package func rotate(revoking revocation: Revocation, isConfidential: Bool) {
        change { state in
            guard let old = state.secret else { return }
            state.adopt(old.successor(revoking: revocation, isConfidential: isConfidential))
        }
    }

    /// Retires a replaced secret when its time is over. Returns whether one is still valid.
    package func advanceOverlap(to now: Instant) -> Bool {
        guard let overlap = state.withLock({ $0.overlap }) else { return false }
        if overlap.encryptsUntil ?? overlap.end <= now {
            change { state in
                guard state.overlap?.end == overlap.end else { return }
                if overlap.end <= now { state.overlap = nil } else { state.overlap?.encryptsUntil = nil }
            }
        }
        return now < overlap.end
    }

    /// Whether a member's secret has revoked this node, which then gets no other notice of its removal.
    package var isRemoved: Bool { state.withLock { $0.removedID == $0.localID } }

    /// Returns whether the offered secret revokes this node.
    func recordRemoval(in offer: SecretOffer) -> Bool {
        state.withLock { state in
            guard state.isRevoked(state.localID, by: offer.summary) else { return false }
            state.removedID = state.localID
            return true
        }
    }

    /// This node's own credential. Unlike a replaced secret, it is on no other node's disk.
    var memberKey: [UInt8] { state.withLock { $0.memberKey } }
    package var memberKeyFingerprint: String { PeerSecret.fingerprint(of: memberKey) }
    package func update(memberKeys: [String: String]) { state.withLock { $0.memberKeys = memberKeys } }

    /// A missing or damaged key is replaced.
    func restore(memberKey saved: [UInt8]) {
        guard saved.count == memberKey.count, saved.allSatisfy("0123456789abcdef".utf8.contains) else {
            return
        }
        change { $0.memberKey = saved }
    }

    // MARK: Requests

    /// The header fields of every request to a peer.
    package var headers: [(name: String, value: String)] {
        state.withLock { state in
            let key = state.keys.first.map { [(name: Self.keyHeader, value: $0.proof)] } ?? []
            let restore =
                state.restoreProof.headerValue.map { [(name: RestoreProof.header, value: $0)] } ?? []
            var headers: [(name: String, value: String)] = key + restore
            headers.append((Self.secretHeader, "\(name) \(state.secret?.proof ?? "none")"))
            if let overlap = state.overlap { headers.append((Self.previousHeader, overlap.secret.proof)) }
            if state.isOutOfDate {
                headers.append((Self.memberKeyHeader, String(decoding: state.memberKey, as: UTF8.self)))
            }
            return headers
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

    /// Whether a request proves that its sender has a valid peer secret or member key. If the sender has a
    /// different secret, a comparison with that peer is scheduled.
    package func checkSecret(of request: Request) -> Bool {
        guard let field = request.field("parley-peer-secret"), let space = field.firstIndex(of: 32) else {
            return false
        }
        let proof = state.withLock { $0.secret?.proof }
        if Crypto.constantTimeEquals(field[(space + 1)...], proof ?? "none") {
            return proof != nil
        }
        let sender: String = String(decoding: field[..<space], as: UTF8.self)
        compare(with: sender)
        return isValid(field[(space + 1)...]) || request.field("parley-peer-previous").map(isValid) == true
            || request.field("parley-member-key").map { isMemberKey($0, of: sender) } == true
    }

    private func isValid(_ proof: ArraySlice<UInt8>) -> Bool {
        let valid: [PeerSecret?] = state.withLock { state in
            [state.secret, state.overlap.flatMap { Clock.now() < $0.end ? $0.secret : nil }]
        }
        return valid.compactMap { $0?.proof }.contains { Crypto.constantTimeEquals(proof, Array($0.utf8)) }
    }

    private func isMemberKey(_ key: ArraySlice<UInt8>, of sender: String) -> Bool {
        let fingerprint: String = PeerSecret.fingerprint(of: Array(key))
        return state.withLock { state in
            if let peer = state.peers[sender], state.isRevoked(peer.id, by: state.secret?.summary) {
                return false
            }
            return state.memberKeys[sender] == fingerprint
        }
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
    /// secret, and accepts only a secret that this node expects, or the successor of its own.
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
        guard secretAndPeers.peers[member]?.isMember == true else { return false }
        state.withLock { _ = $0.work.deliveries.insert(member) }
        _ = wakeups.post(())
        return true
    }

    private func accept(_ body: [UInt8]) -> Bool {
        var new: PeerSecret =
            PeerSecretFile(decoding: body)?.secret ?? PeerSecret(body, createdAt: 0, isConfidential: false)
        let isAdopted: Bool = state.withLock { state in
            guard !state.isRevoked(state.localID, by: new.summary),
                state.secret?.summary != new.summary
            else { return false }
            if let offer = state.expected.first(where: { $0.summary.fingerprint == new.summary.fingerprint })
            {
                new.summary = offer.summary
                state.isRequired = state.isRequired || offer.isRequired
            } else {
                guard let old = state.secret, new.succeeds(old) else { return false }
            }
            state.adopt(new)
            return true
        }
        if isAdopted { announceChange() }
        return secret?.summary.fingerprint == new.summary.fingerprint
    }
}
