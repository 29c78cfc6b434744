import API
import Cryptography
import Platform
import Store

/// Grants administrator access to any process that can read the node's data directory, for as long as the
/// node runs. Such a process can read the whole state anyway, and this prevents a permanent lockout.
struct RecoveryToken: Sendable {
    /// No user token has this ID.
    static let id = "machine"

    private let digest: [UInt8]

    /// Generates a token and writes it to the data directory.
    init(in directory: String) throws(SystemError) {
        let secret = hexadecimal(Crypto.random(24))
        digest = Crypto.digest(Array(secret.utf8))
        let path = directory + "/recovery-token"
        let temporaryPath = path + ".part"
        try? Files.remove(temporaryPath)
        let file = try Files.open(temporaryPath, .create)
        try file.write(Array((TokenFormat.text(id: Self.id, secret: secret) + "\n").utf8), at: 0)
        try Files.rename(temporaryPath, to: path)
    }

    func matches(_ secret: Redacted) -> Bool {
        Crypto.constantTimeEquals(Crypto.digest(secret.bytes), digest)
    }
}

extension Access {
    /// The user whose permissions the recovery token has.
    var firstAdministrator: String? { users.values.filter(\.isAdministrator).map(\.name).min() }
}
