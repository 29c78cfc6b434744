import Messaging
import Primitives
import Security
import Testing

@testable import NodeServices

@Suite struct DatagramCipherTests {
    private let first = [UInt8](repeating: 1, count: 16), second = [UInt8](repeating: 2, count: 16)
    private let content = Array("a secret message".utf8)

    private func cipher(_ node: UInt64, _ keys: [[UInt8]], cluster: UInt64 = 7, counter: UInt32 = 0)
        -> DatagramCipher
    {
        var cipher = DatagramCipher(cluster: cluster, localID: NodeID(node), counter: counter)
        cipher.keys = keys
        return cipher
    }

    private func sealed(_ keys: [[UInt8]]) -> [UInt8] {
        var sender = cipher(1, keys)
        return sender.seal(content, for: .events, to: NodeID(2)) ?? []
    }

    private func open(_ bytes: [UInt8], by cipher: consuming DatagramCipher) -> Result<
        Datagram, DatagramRejection
    > {
        do throws(DatagramRejection) {
            return .success(try cipher.open(bytes[...], from: [NodeID(1), NodeID(3)]))
        } catch {
            return .failure(error)
        }
    }

    @Test func theReceiverReadsWhatTheWireHides() {
        let bytes = sealed([first])
        #expect(!String(decoding: bytes, as: UTF8.self).contains("secret"))
        let result = open(bytes, by: cipher(2, [second, first]))
        #expect(result == .success(Datagram(sender: NodeID(1), service: .events, content: content)))
    }

    @Test func anotherKeyClusterOrReceiverIsRefused() {
        let bytes = sealed([first])
        let results = [
            open(bytes, by: cipher(2, [second])), open(bytes, by: cipher(2, [first], cluster: 8)),
            open(bytes, by: cipher(4, [first])), open(bytes, by: cipher(2, [])),
        ]
        #expect(results == [.failure(.seal), .failure(.seal), .failure(.seal), .failure(.unsealed)])
    }

    @Test func everyChangedOrMissingByteIsRefused() {
        let bytes = sealed([first])
        for index in 1..<bytes.count {
            var changed = bytes
            changed[index] ^= 2
            let results = [changed, Array(bytes[..<index])].map {
                try? open($0, by: cipher(2, [first])).get()
            }
            #expect(results == [nil, nil])
        }
    }

    @Test func noSaltAndCounterAreUsedTwice() {
        var sender = cipher(1, [first], counter: .max - 1)
        let last = sender.seal(content, for: .links, to: NodeID(2)) ?? []
        let wrapped = sender.seal(content, for: .links, to: NodeID(2)) ?? []
        #expect(last[2..<10] != wrapped[2..<10])
        #expect(sealed([first])[2..<10] != sealed([first])[2..<10])
    }

    @Test func aRemovedKeyStopsWorking() {
        let bytes = sealed([first])
        var receiver = cipher(2, [first])
        let before = try? receiver.open(bytes[...], from: [NodeID(1)])
        receiver.keys = [second]
        let after = try? receiver.open(bytes[...], from: [NodeID(1)])
        #expect(before != nil && after == nil)
    }

    @Test func duringAChangeoverAPeerIsAnsweredUnderItsOwnKey() throws {
        var changing = cipher(2, [first, second])
        changing.followsPeers = true
        _ = try changing.open(sealed([second])[...], from: [NodeID(1)])
        let reply = changing.seal(content, for: .events, to: NodeID(1)) ?? []
        var strict = cipher(1, [second])
        let opened = try strict.open(reply[...], from: [NodeID(2)])
        #expect(opened.content == content)
    }

    @Test func theLongestDatagramFitsEveryIPv6Path() {
        var sender = cipher(16_383, [first])
        let bytes = sender.seal(
            [UInt8](repeating: 0, count: Datagram.maxContentBytes), for: .links, to: NodeID(2))
        #expect(bytes?.count == 1_280 - 48)
    }

    /// Test case 14 of the GCM specification, and test case 2 of RFC 4231.
    @Test func thePrimitivesMatchTheirStandards() {
        func hex(_ bytes: [UInt8]) -> String { bytes.map { hexadecimal(UInt64($0), digits: 2) }.joined() }
        func zeros(_ count: Int) -> [UInt8] { [UInt8](repeating: 0, count: count) }
        var aead = AEAD()
        let sealed = aead.seal(zeros(16), key: zeros(32), nonce: zeros(12), associated: [])
        #expect(hex(sealed) == "cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919")
        let code = Crypto.hmac(Array("what do ya want for nothing?".utf8), key: Array("Jefe".utf8))
        #expect(hex(code) == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
    }
}
