import Primitives
import Testing

@testable import NodeServices

@Suite struct PeerSecretTests {
    private func summary(_ text: String, _ createdAt: Int64, isConfidential: Bool = false)
        -> PeerSecret.Summary
    {
        PeerSecret(Array(text.utf8), createdAt: createdAt, isConfidential: isConfidential).summary
    }

    @Test func ofTwoSecretsExactlyOneWins() {
        let all = [summary("a", 1), summary("b", 1), summary("c", 2), summary("d", 3, isConfidential: true)]
        for one in all {
            for other in all where one != other { #expect(one.supersedes(other) != other.supersedes(one)) }
        }
        #expect(all[0].supersedes(all[2]) && all[3].supersedes(all[0]))
        #expect(!summary("a", 0).supersedes(all[0]))
    }

    @Test func aSecretIsReplacedOnlyByAConfidentialOne() throws {
        let keyring = try PeerKeyring(name: "n1", keys: [])
        keyring.generate(isConfidential: false)
        let first = keyring.secret
        keyring.generate(isConfidential: false)
        #expect(first != nil && keyring.secret == first)
        keyring.generate(isConfidential: true)
        let second = keyring.secret
        keyring.generate(isConfidential: true)
        #expect(second != first && keyring.secret == second)
    }

    private let revocation = Revocation(history: HistoryStamp(), nodes: [3...4, 7...7])

    @Test func aSuccessorWinsAndSurvivesARestart() {
        let first = PeerSecret.generate(isConfidential: true)
        let second = first.successor(revoking: revocation, isConfidential: false)
        let third = second.successor(revoking: revocation, isConfidential: false)
        #expect(second.summary.supersedes(first.summary) && !first.summary.supersedes(second.summary))
        #expect(third.succeeds(first) && !first.succeeds(third))
        var forged = first.successor(revoking: revocation, isConfidential: true)
        forged.summary.epoch = .max
        #expect(!forged.succeeds(second))
        let file = PeerSecretFile(secret: third, isRequired: true)
        #expect(PeerSecretFile(decoding: file.encode()) == file)
    }

    @Test func aStaleMemberListGivesNoSecretToARevokedNode() throws {
        let keyring = try PeerKeyring(name: "n1", keys: [])
        keyring.update(["n3": PeerKeyring.Peer(id: NodeID(3), url: "http://n3:1", isMember: true)])
        keyring.generate(isConfidential: false)
        keyring.rotate(revoking: revocation, isConfidential: false)
        keyring.generate(isConfidential: true)
        #expect(keyring.secretAndPeers.peers.isEmpty)
        keyring.set(localID: NodeID(1), history: HistoryStamp(origin: 1))
        #expect(keyring.secretAndPeers.peers.count == 1)
    }

    @Test func datagramsKeepTheOldSecretWhileTheNewOneSpreads() throws {
        let keyring = try PeerKeyring(name: "n1", keys: [])
        keyring.generate(isConfidential: false)
        let old = keyring.datagramSecrets[0]
        keyring.rotate(revoking: revocation, isConfidential: false)
        let new = keyring.datagramSecrets[1]
        #expect(keyring.advanceOverlap(to: .zero) && keyring.datagramSecrets == [old, new])
        #expect(!keyring.advanceOverlap(to: .never) && keyring.datagramSecrets == [new])
    }

    @Test func onlyKnownPeersCauseWork() throws {
        let keyring = try PeerKeyring(name: "n1", keys: [])
        keyring.update(["n2": PeerKeyring.Peer(id: NodeID(2), url: "http://n2:1", isMember: true)])
        for name in ["n2", "stranger", "n2"] { keyring.compare(with: name) }
        #expect(keyring.takeWork() == PeerKeyring.Work(comparisons: ["n2"]))
    }
}
