/// Why an age key or file can't be used. No description contains a key.
package enum AgeError: Error, Equatable, CustomStringConvertible {
    /// A recipient, an identity or a file of them is malformed.
    case invalidKey(String)
    /// The key or file is of a kind that only the `age` program reads.
    case unsupported(String)
    /// The file was encrypted for other recipients.
    case noMatchingIdentity
    case truncated
    case damaged(String)

    package var description: String {
        switch self {
        case .invalidKey(let reason), .unsupported(let reason): reason
        case .noMatchingIdentity: "the file is encrypted, and no given identity matches its recipients"
        case .truncated: "the encrypted file is truncated"
        case .damaged(let reason): "the encrypted file is damaged: \(reason)"
        }
    }
}
