import Admission
package import Platform
import Security
package import Store

/// A token that prevents a permanent lockout. While the node runs, it grants administrator access to any
/// process that can read the data directory, which could read the whole state anyway.
package struct RecoveryToken: Sendable {
    private let digest: [UInt8]

    /// Generates a token and writes it to the data directory.
    package init(in directory: String) throws(SystemError) {
        let secret = hexadecimal(Crypto.random(24))
        digest = Crypto.digest(Array(secret.utf8))
        let path = directory + "/recovery-token"
        let temporaryPath = path + ".part"
        try? Files.remove(temporaryPath)
        let file = try Files.open(temporaryPath, .create)
        try file.write(
            Array((TokenFormat.text(id: TokenFormat.recoveryID, secret: secret) + "\n").utf8), at: 0)
        try Files.rename(temporaryPath, to: path)
    }

    package func matches(_ secret: Redacted) -> Bool {
        Crypto.constantTimeEquals(Crypto.digest(secret.bytes), digest)
    }
}
