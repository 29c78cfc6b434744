import API
import Cryptography
import Platform
import Store

/// Lets in whoever can read the node's data folder, as an administrator, for as long as the node runs. He has
/// all of the cluster's state anyway; and so nobody is locked out for good.
struct MachineToken: Sendable {
    /// No token of a user has such an id.
    static let id = "machine"

    private let digest: [UInt8]

    /// Makes a new one, and writes it into the folder.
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
    /// Whose rights the machine's token has.
    var firstAdministrator: String? { users.values.filter(\.isAdministrator).map(\.name).min() }
}
