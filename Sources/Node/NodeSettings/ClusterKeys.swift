import Glibc
public import Messaging
import Platform
import Primitives
import Text

/// The maximum number of cluster keys. One key is in use; the others are accepted during a rotation.
private let maxKeys = 8

/// Reads the cluster keys from a file: 32 hexadecimal digits each, separated by whitespace.
public func readClusterKeys(_ path: String) throws(StartError) -> [SharedKey] {
    var text = [UInt8](repeating: 0, count: 4_096)
    var length = 0
    do throws(SystemError) {
        let file = try Files.open(path, .read)
        let number = file.number
        while length < text.count {
            let count = try systemCall("read") { [length] in
                text.withUnsafeMutableBytes {
                    read(number, $0.baseAddress.map { $0 + length }, $0.count - length)
                }
            }
            guard count > 0 else { break }
            length += count
        }
    } catch {
        throw .usage("--cluster-key-file: cannot read \(path): \(error.reason)")
    }
    let parts = secretText(Array(text[..<length])).split(whereSeparator: \.isWhitespace)
    let keys = parts.compactMap { SharedKey(hexadecimal: $0) }
    guard keys.count == parts.count, (1...maxKeys).contains(keys.count) else {
        throw .usage(
            "--cluster-key-file \(path): a key is 32 hexadecimal digits (openssl rand -hex 16), and "
                + "the file must have 1 to \(maxKeys) keys")
    }
    return keys
}
