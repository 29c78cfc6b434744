import API
import Cryptography
import Platform
import Store

/// Grants administrator access to any process that can read the node's data directory, for as long as the
/// node runs. Such a process can read the whole state anyway, and this prevents a permanent lockout.
struct MachineToken: Sendable {
    /// No user token has this ID.
    static let id = "machine"

    private let digest: [UInt8]

    /// Generates a token and writes it to the data directory.
    init(in folder: String) throws(SystemError) {
        let secret = hexadecimal(Secret.random(24))
        digest = Secret.digest(Array(secret.utf8))
        let path = folder + "/recovery-token"
        let part = path + ".part"
        try? Files.remove(part)
        let file = try Files.open(part, .create)
        try file.write(Array((TokenText.text(id: Self.id, secret: secret) + "\n").utf8), at: 0)
        try Files.rename(part, to: path)
    }

    func isRight(_ secret: Sealed) -> Bool { Secret.isSame(Secret.digest(secret.bytes), digest) }
}

extension Access {
    /// The user whose permissions the recovery token has.
    var firstAdministrator: String? { users.values.filter(\.isAdministrator).map(\.name).min() }
}
