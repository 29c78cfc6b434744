import Testing

@testable import PeerAuthentication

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

    @Test func onlyKnownPeersCauseWork() throws {
        let keyring = try PeerKeyring(name: "n1", keys: [])
        keyring.update(["n2": PeerKeyring.Peer(url: "http://n2:1", isMember: true)])
        for name in ["n2", "stranger", "n2"] { keyring.compare(with: name) }
        #expect(keyring.takeWork() == PeerKeyring.Work(comparisons: ["n2"]))
    }
}
