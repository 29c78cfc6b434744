package import Primitives

/// What consecutive requests have in common. A channel carries it only when it changes.
package final class RequestTemplate: Sendable {
    /// A channel remembers the last template with each key.
    package static let keyCount: UInt64 = 1_024

    let key: UInt64
    let isOfRootGroup: Bool
    /// The scheme and the authority.
    let origin: String
    package let target: String
    /// Lines such as `Name: value`, without control characters.
    package let headers: [String]
    package let isGet: Bool

    package init(key: UInt64, url: String, headers: [String], isGet: Bool = false) {
        let authority: Substring = url.drop { $0 != "/" }.dropFirst("//".count)
        let path: String.Index = url.hasPrefix("/") ? url.startIndex : authority.prefix { $0 != "/" }.endIndex
        self.key = key % Self.keyCount
        isOfRootGroup = key == GroupID.first.rawValue
        self.headers = headers
        self.isGet = isGet
        origin = String(url[..<path])
        target = String(url[path...])
    }

    package convenience init(decoding frame: Frame) throws(ByteReaderError) {
        var reader: ByteReader = ByteReader(frame.payload)
        let isGet: Bool = try reader.bool()
        let target: String = try reader.string()
        var headers: [String] = []
        while !reader.isAtEnd { headers.append(try reader.string()) }
        guard frame.stream < Self.keyCount else { throw .malformed }
        self.init(key: frame.stream, url: target, headers: headers, isGet: isGet)
    }

    /// Whether the request carries Raft messages.
    var isBatch: Bool { target.hasPrefix("/peer/messages") }

    func encode() -> [UInt8] {
        var writer: ByteWriter = ByteWriter()
        writer.bool(isGet)
        for text in [target] + headers { writer.string(text) }
        return writer.take()
    }
}
