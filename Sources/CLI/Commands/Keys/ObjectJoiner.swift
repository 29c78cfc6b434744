/// Joins the lines of pretty-printed JSON objects, as `jq .` writes them. A truncated object ends where the
/// next one begins, so that it fails alone.
struct ObjectJoiner {
    struct Object: Equatable {
        var text: [UInt8]
        let line: Int
    }

    private let limit: Int
    private var pending: Object?
    private var depth: Int = 0

    init(limit: Int) { self.limit = limit }

    /// Returns the objects that this line ends.
    mutating func add(_ line: [UInt8], number: Int) -> [Object] {
        let space: UInt8 = UInt8(ascii: " ")
        let isNested: Bool =
            depth > 1 || line.firstIndex { $0 > space } != pending?.text.firstIndex { $0 > space }
        let ended: [Object] = !isNested && line.first { $0 > space } == UInt8(ascii: "{") ? finish() : []
        // Most files have one object per line, and need no scan.
        if pending == nil, line.last(where: { $0 > space }) == UInt8(ascii: "}") {
            return ended + [Object(text: line, line: number)]
        }
        if pending == nil {
            pending = Object(text: line, line: number)
        } else {
            pending?.text += [space] + line
        }
        return continues(after: line) && pending?.text.count ?? 0 < limit ? ended : ended + finish()
    }

    mutating func finish() -> [Object] {
        depth = 0
        return pending.take().map { [$0] } ?? []
    }

    private mutating func continues(after line: [UInt8]) -> Bool {
        var isInString: Bool = false
        var isEscaped: Bool = false
        for byte in line {
            switch Unicode.Scalar(byte) {
            case _ where isEscaped: isEscaped = false
            case "\\": isEscaped = true
            case "\"": isInString.toggle()
            case _ where isInString: break
            case "{", "[": depth += 1
            case "}", "]": depth -= 1
            default: break
            }
        }
        return depth > 0 && !isInString
    }
}
