// Each event is one line. Escaping ensures that no message or value can start another line or forge a field.

public import Logging
public import Primitives

/// The format of log lines.
public enum LogFormat: String, Sendable, CaseIterable {
    /// `2026-11-22T10:52:33.120Z info n1 became leader term=7`
    case text
    /// `{"time":"2026-11-22T10:52:33.120Z","level":"info","node":"n1","message":"became leader","term":"7"}`
    case json

    /// Formats an event as a line without the line feed. Metadata is sorted by key.
    ///
    /// In JSON, a metadata key that collides with a standard field (`time`, `level`, `node`, `message`) gets
    /// the prefix `meta_`.
    public func line(
        time: WallTime, level: Logger.Level, node: String, message: String, metadata: Logger.Metadata
    ) -> String {
        let pairs = metadata.sorted { $0.key < $1.key }.map { (key: $0.key, value: $0.value.description) }
        switch self {
        case .text:
            var text = "\(time.rfc3339) \(level.rawValue) \(node.isEmpty ? "-" : quotedIfNeeded(node)) "
            text += escaped(message, quotes: false)
            for pair in pairs { text += " \(quotedIfNeeded(pair.key))=\(quotedIfNeeded(pair.value))" }
            return text
        case .json:
            var text = "{\"time\":\"\(time.rfc3339)\",\"level\":\"\(level.rawValue)\""
            if !node.isEmpty { text += ",\"node\":\"\(escaped(node, quotes: true))\"" }
            text += ",\"message\":\"\(escaped(message, quotes: true))\""
            for pair in pairs {
                let isReserved = ["time", "level", "node", "message"].contains(pair.key)
                text += ",\"\(isReserved ? "meta_" : "")\(escaped(pair.key, quotes: true))\""
                text += ":\"\(escaped(pair.value, quotes: true))\""
            }
            return text + "}"
        }
    }
}

/// Returns `text` unchanged, or quoted if necessary.
private func quotedIfNeeded(_ text: String) -> String {
    let plain =
        !text.isEmpty && text.utf8.allSatisfy { $0 > 32 && $0 != 34 && $0 != 61 && $0 != 92 && $0 != 127 }
    return plain ? text : "\"\(escaped(text, quotes: true))\""
}

/// Replaces control characters, including those that a terminal may interpret, with JSON escapes.
private func escaped(_ text: String, quotes: Bool) -> String {
    func isPlain(_ scalar: Unicode.Scalar) -> Bool {
        scalar.value >= 32 && !(127..<160).contains(scalar.value) && scalar != "\u{2028}"
            && scalar != "\u{2029}"
            && (!quotes || scalar != "\"" && scalar != "\\")
    }
    guard !text.unicodeScalars.allSatisfy(isPlain) else { return text }
    var result = ""
    for scalar in text.unicodeScalars {
        switch scalar {
        case _ where isPlain(scalar): result.unicodeScalars.append(scalar)
        case "\"": result += "\\\""
        case "\\": result += "\\\\"
        case "\n": result += "\\n"
        case "\r": result += "\\r"
        case "\t": result += "\\t"
        default: result += "\\u" + hexadecimal(UInt64(scalar.value), digits: 4)
        }
    }
    return result
}
