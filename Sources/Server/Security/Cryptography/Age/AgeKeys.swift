// The X25519 keys of age, and the files that hold them.
import Primitives
import Text

/// A public key, written as `age1…`.
package struct AgeRecipient: Hashable, Sendable {
    package let publicKey: [UInt8]
    package let text: String

    /// Parses a recipient. An error does not repeat the text, which could be a secret key.
    package init(_ text: String) throws(AgeError) {
        let text: String = text.trimmingWhitespace()
        guard !AgeIdentity.appears(in: text) else {
            throw .invalidKey("this is a secret key; give its public key, which `age-keygen -y` prints")
        }
        try rejectUnsupportedKey(text)
        guard text.lowercased().hasPrefix("age1") else {
            throw .invalidKey("this is not an age public key, which begins with age1")
        }
        guard let key: [UInt8] = Bech32.decode(text, prefix: "age"), key.count == X25519.keyBytes else {
            throw .invalidKey("this public key is incomplete or mistyped: its checksum is wrong")
        }
        guard X25519.sharedSecret(Crypto.random(X25519.keyBytes), with: key) != nil else {
            throw .invalidKey("OpenSSL does not accept this key for X25519")
        }
        publicKey = key
        self.text = text.lowercased()
    }

    /// Parses a file with one recipient on each line.
    package static func parse(file bytes: [UInt8]) throws(AgeError) -> [AgeRecipient] {
        try parseKeyFile(bytes, AgeRecipient.init)
    }
}

/// A secret key, written as `AGE-SECRET-KEY-1…`.
package struct AgeIdentity: Sendable, CustomStringConvertible {
    private static let prefix: String = "age-secret-key-"

    let privateKey: [UInt8]
    let publicKey: [UInt8]

    private init(_ text: String) throws(AgeError) {
        try rejectUnsupportedKey(text)
        guard !text.lowercased().hasPrefix("age1") else {
            throw .invalidKey("this is a public key; decryption needs the secret key, AGE-SECRET-KEY-1…")
        }
        guard text.lowercased().hasPrefix(Self.prefix) else {
            throw .invalidKey("this is not an age secret key, which begins with AGE-SECRET-KEY-1")
        }
        guard let key: [UInt8] = Bech32.decode(text, prefix: Self.prefix), key.count == X25519.keyBytes else {
            throw .invalidKey("this secret key is incomplete or mistyped: its checksum is wrong")
        }
        guard let derived: [UInt8] = X25519.publicKey(of: key) else {
            throw .unsupported("OpenSSL is configured without X25519")
        }
        privateKey = key
        publicKey = derived
    }

    /// Parses a file with one identity on each line, such as `age-keygen` writes.
    package static func parse(file bytes: [UInt8]) throws(AgeError) -> [AgeIdentity] {
        guard !AgeDecryptor.isEncrypted(bytes) else {
            throw .unsupported("the key file is itself encrypted; decrypt it with `age -d`")
        }
        return try parseKeyFile(bytes, AgeIdentity.init)
    }

    /// Returns whether the text contains a secret key, so that no message may repeat it.
    package static func appears(in text: String) -> Bool {
        text.lowercased().firstRange(of: prefix + "1") != nil
    }

    package var description: String { "AGE-SECRET-KEY-1…" }
}

private func rejectUnsupportedKey(_ text: String) throws(AgeError) {
    let text: String = text.lowercased()
    let remedy: String = "are not supported; create an X25519 key with `age-keygen`"
    if ["ssh-", "ecdsa-", "sk-", "-----begin"].contains(where: { text.hasPrefix($0) }) {
        throw .unsupported("SSH, PGP and PEM keys \(remedy)")
    }
    // The digit 1 ends a key's prefix, and occurs nowhere else in it.
    let isPluginRecipient: Bool =
        text.hasPrefix("age1")
        && text.lastIndex(of: "1").map { end in
            text[..<end] != "age" && Bech32.decode(text, prefix: String(text[..<end])) != nil
        } == true
    if isPluginRecipient || text.hasPrefix("age-plugin-") || text.hasPrefix("age-secret-key-pq-") {
        throw .unsupported("plugin keys and post-quantum keys \(remedy)")
    }
}

/// Parses each line that is not empty or a comment.
private func parseKeyFile<Key>(_ bytes: [UInt8], _ parse: (String) throws(AgeError) -> Key) throws(AgeError)
    -> [Key]
{
    var keys: [Key] = []
    let lines: [Substring] = secretText(bytes).split(
        omittingEmptySubsequences: false, whereSeparator: \.isNewline)
    // `secretText` drops the empty lines before the first visible character.
    let visible: ClosedRange<UInt8> = UInt8(ascii: "!")...UInt8(ascii: "~")
    let firstLine: Int = 1 + bytes.prefix { !visible.contains($0) }.count { $0 == UInt8(ascii: "\n") }
    for (index, line) in lines.enumerated() {
        let text: String = line.prefix { $0 != "#" }.trimmingWhitespace()
        if text.isEmpty { continue }
        do throws(AgeError) { keys.append(try parse(text)) } catch {
            let reason: String = "line \(firstLine + index): \(error)"
            if case .unsupported = error { throw .unsupported(reason) }
            throw .invalidKey(reason)
        }
    }
    guard !keys.isEmpty else { throw .invalidKey("the file contains no key") }
    return keys
}
