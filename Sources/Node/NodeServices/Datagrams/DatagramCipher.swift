import Messaging
import Primitives
import Security

/// Encrypts and authenticates datagrams. The layout is in the documentation of `Links`.
///
/// Each sender derives a key from a random salt and counts its nonces, so a restart repeats no nonce.
struct DatagramCipher: ~Copyable {
    /// The first byte of an encrypted datagram.
    static let version: UInt8 = 2

    private struct SessionKey {
        /// The index in ``keys`` of the cluster key from which this session key was derived.
        let keyIndex: Int
        let salt: UInt64
        let key: [UInt8]
    }

    /// The encryption keys. The first key encrypts, and any of them decrypts, so that keys can be rotated.
    var keys: [[UInt8]] = [] { didSet { if keys != oldValue { (sending, receiving) = ([:], [:]) } } }
    /// Whether datagrams to a peer use the key that the peer itself uses, rather than the first key.
    var followsPeers = false

    private let cluster: UInt64
    private let localID: NodeID
    private var aead = AEAD()
    private var sending: [Int: SessionKey] = [:]
    private var counter: UInt32
    /// The key of each peer's last authentic datagram.
    private var receiving: [NodeID: SessionKey] = [:]

    init(cluster: UInt64, localID: NodeID, counter: UInt32 = 0) {
        (self.cluster, self.localID, self.counter) = (cluster, localID, counter)
    }

    /// Encrypts a datagram for `receiver`. Returns nil if there is no key.
    mutating func seal(_ content: [UInt8], for service: DatagramService, to receiver: NodeID) -> [UInt8]? {
        guard !keys.isEmpty else { return nil }
        counter &+= 1
        if counter == 0 { sending = [:] }
        let keyIndex = followsPeers ? receiving[receiver]?.keyIndex ?? 0 : 0
        let session = sending[keyIndex] ?? derive(from: keyIndex, sender: localID, salt: Self.randomSalt())
        sending[keyIndex] = session
        var writer = ByteWriter(capacity: DatagramCodec.maxDatagramBytes)
        writer.byte(Self.version)
        writer.counter(localID)
        writer.fixed(session.salt)
        writer.fixed(counter)
        let plaintext = [service.rawValue] + content
        writer.raw(
            aead.seal(
                plaintext, key: session.key, nonce: Self.nonce(counter),
                associated: Self.associatedData(receiver)))
        return writer.take()
    }

    /// Decrypts a datagram that begins with ``version`` and comes from one of `peers`.
    mutating func open(_ bytes: ArraySlice<UInt8>, from peers: Set<NodeID>) throws(DatagramRejection)
        -> Datagram
    {
        var reader = ByteReader(bytes.dropFirst())
        guard let sender = try? reader.counter(NodeID.self), let salt = try? reader.fixed(UInt64.self),
            let counter = try? reader.fixed(UInt32.self),
            (0...Datagram.maxContentBytes).contains(reader.rest.count - AEAD.tagLength - 1)
        else { throw .malformed }
        guard peers.contains(sender) else { throw .misdirected }
        guard !keys.isEmpty else { throw .unsealed }
        let known = receiving[sender].flatMap { $0.salt == salt ? [$0] : nil }
        for session in known ?? keys.indices.map({ derive(from: $0, sender: sender, salt: salt) }) {
            let plaintext = aead.open(
                reader.rest, key: session.key, nonce: Self.nonce(counter),
                associated: Self.associatedData(localID))
            guard let plaintext else { continue }
            receiving[sender] = session
            guard let service = DatagramService(rawValue: plaintext[0]) else { throw .service }
            return Datagram(sender: sender, service: service, content: Array(plaintext.dropFirst()))
        }
        throw .seal
    }

    mutating func forget(_ peer: NodeID) { receiving[peer] = nil }

    private func derive(from keyIndex: Int, sender: NodeID, salt: UInt64) -> SessionKey {
        var writer = ByteWriter(capacity: 48)
        writer.raw("parley datagram key".utf8)
        for number in [cluster, sender.rawValue, salt] { writer.fixed(number) }
        return SessionKey(
            keyIndex: keyIndex, salt: salt, key: Crypto.hmac(writer.take(), key: keys[keyIndex]))
    }

    private static func randomSalt() -> UInt64 { Crypto.random(8).reduce(0) { $0 << 8 | UInt64($1) } }

    private static func nonce(_ counter: UInt32) -> [UInt8] {
        (0..<12).map { UInt8(truncatingIfNeeded: counter >> (8 * $0)) }
    }

    private static func associatedData(_ node: NodeID) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: node.rawValue >> (8 * $0)) }
    }
}

/// The node's current policy for protecting datagrams.
package struct DatagramPolicy: Equatable {
    /// See ``DatagramCipher/keys``.
    package var keys: [[UInt8]]
    /// Whether all datagrams are encrypted.
    package var encrypts: Bool
    /// Whether unencrypted datagrams are accepted.
    package var acceptsPlaintext: Bool
    /// Whether some peers may have a cluster key and others none.
    package var isMigrating = false

    package init(keys: [[UInt8]] = [], encrypts: Bool = false, acceptsPlaintext: Bool = true) {
        self.keys = keys
        self.encrypts = encrypts
        self.acceptsPlaintext = acceptsPlaintext
    }
}
