// The identity file: a few human-readable lines followed by a checksum.

import Primitives

/// Encodes and decodes a data directory's identity file.
enum IdentityFile {
    static let maximumBytes = 1024

    static func isValid(name: String) -> Bool {
        (1...255).contains(name.utf8.count) && name.utf8.allSatisfy { $0 >= 32 && $0 != 127 }
    }

    /// Encodes the identity file. Above the first format level the file is marked `format 2`, so that an
    /// older release refuses the directory instead of skipping log entries that it can't read.
    static func render(_ identity: DirectoryIdentity, level: FormatLevel = .first) -> [UInt8] {
        let format = level == .first ? "format 1" : "format 2\nlevel \(level)"
        let text = """
            parley data folder
            \(format)
            cluster \(identity.cluster)
            node \(identity.node)
            name \(identity.nodeName)
            group \(identity.group)
            salt \(hexadecimal(UInt64(identity.salt), digits: 8))

            """
        let checksum = CRC32C.checksum(Array(text.utf8))
        return Array((text + "checksum \(hexadecimal(UInt64(checksum), digits: 8))\n").utf8)
    }

    /// Parses the output of ``render(_:level:)`` and rejects anything else.
    static func parse(
        _ bytes: [UInt8], file: String
    ) throws(DataDirectoryError) -> (identity: DirectoryIdentity, level: FormatLevel) {
        guard bytes.count <= maximumBytes, let text = String(validating: bytes, as: UTF8.self) else {
            throw .damaged(file: file, reason: "it is too long or not valid text")
        }
        var lines = text.split(separator: "\n", omittingEmptySubsequences: false)
        func value(_ line: Int, _ name: String) -> Substring? {
            guard line < lines.count, lines[line].hasPrefix(name + " ") else { return nil }
            return lines[line].dropFirst(name.count + 1)
        }
        guard lines.first == "parley data folder", let format = value(1, "format") else {
            throw .damaged(file: file, reason: "it is not an identity file")
        }
        var level = FormatLevel.first
        if format == "2", let number = value(2, "level").flatMap({ UInt16($0) }) {
            level = FormatLevel(number)
            lines.remove(at: 2)
        } else if format != "1" {
            throw .damaged(file: file, reason: "format \(format) is not supported by this release")
        }
        guard let cluster = value(2, "cluster").flatMap({ UInt64($0, radix: 16) }),
            let node = value(3, "node").flatMap({ UInt64($0) }), let name = value(4, "name"),
            let group = value(5, "group").flatMap({ UInt64($0) }),
            let salt = value(6, "salt").flatMap({ UInt32($0, radix: 16) })
        else { throw .damaged(file: file, reason: "a line is missing or malformed") }
        let identity = DirectoryIdentity(
            cluster: ClusterID(cluster), node: NodeID(node), nodeName: String(name), group: GroupID(group),
            salt: salt)
        guard isValid(name: identity.nodeName), render(identity, level: level) == bytes else {
            throw .damaged(file: file, reason: "its checksum is wrong")
        }
        return (identity, level)
    }
}
