import Primitives
public import Store

/// The point from which a stream resumes. Clients treat its text as opaque.
///
/// The text is `p`, the numbers joined by dots, and the history: `p45-9f2c01ab`. Release 0.5.0 rejects a
/// history, so below format level 6 a position has none, and a single revision is written as `045`.
public struct StreamPosition: Hashable, Sendable, CustomStringConvertible {
    /// For replicated state, the next revision of each shard.
    public var numbers: [UInt64]
    /// Identifies the store or log that has issued the numbers.
    public var history: UInt32?

    /// Creates a position. There must be at least one number.
    public init(_ numbers: [UInt64], history: UInt32?) { (self.numbers, self.history) = (numbers, history) }

    /// Parses a position. Returns nil for any other text, such as a revision.
    public init?(_ text: String) {
        if text.hasPrefix("0"), let number = UInt64(text.dropFirst()) {
            self.init([number], history: nil)
            return
        }
        let parts: [Substring] = text.dropFirst().split(separator: "-", omittingEmptySubsequences: false)
        let fields: [Substring] = parts[0].split(separator: ".", omittingEmptySubsequences: false)
        let numbers: [UInt64] = fields.compactMap { UInt64($0) }
        let history: UInt32? = parts.count == 2 ? UInt32(parts[1], radix: 16) : nil
        guard text.hasPrefix("p"), numbers.count == fields.count, parts.count == 1 || history != nil else {
            return nil
        }
        self.init(numbers, history: history)
    }

    /// The text that clients get.
    public var description: String {
        var bytes: [UInt8] = []
        write(to: &bytes)
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Whether a store or log with this history and number of shards can have issued the position.
    public func belongs(to history: UInt32?, shards: Int = 1) -> Bool {
        numbers.count == shards && (self.history == nil || self.history == history)
    }

    /// Adds the position to the stream item with which `output` ends. The event ID is left to the caller.
    public func add(toLastItemOf output: inout [UInt8], _ format: WatchFormat) {
        output.removeLast(format == .events ? 3 : 2)
        output += Self.fieldStart
        write(to: &output)
        output += Self.fieldEnd
        if format == .events { output.append(UInt8(ascii: "\n")) }
    }

    /// Returns a stream item with this position, which is also the ID of a server-sent event.
    public func marking(_ item: [UInt8], _ format: WatchFormat) -> [UInt8] {
        var output: [UInt8] = format == .events ? Array("id: \(self)\n".utf8) + item : item
        add(toLastItemOf: &output, format)
        return output
    }

    private static let fieldStart: [UInt8] = Array(",\"position\":\"".utf8)
    private static let fieldEnd: [UInt8] = Array("\"}\n".utf8)

    /// Creates no strings, because every watched revision has a position.
    private func write(to output: inout [UInt8]) {
        output.append(UInt8(ascii: history == nil && numbers.count == 1 ? "0" : "p"))
        for index in numbers.indices {
            if index > 0 { output.append(UInt8(ascii: ".")) }
            Self.append(numbers[index], radix: 10, to: &output)
        }
        guard let history else { return }
        output.append(UInt8(ascii: "-"))
        Self.append(UInt64(history), radix: 16, to: &output)
    }

    @inline(__always) private static func append(_ number: UInt64, radix: UInt64, to output: inout [UInt8]) {
        var (first, rest): (Int, UInt64) = (output.count, number)
        repeat {
            let digit: UInt8 = UInt8(truncatingIfNeeded: rest % radix)
            output.append(digit + (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10))
            rest /= radix
        } while rest > 0
        var last: Int = output.count - 1
        while first < last {
            output.swapAt(first, last)
            (first, last) = (first + 1, last - 1)
        }
    }
}

extension Keyspace {
    /// The history that this store's positions name; nil while members of release 0.5.0 may exist.
    public var positionHistory: UInt32? {
        agreedLevel >= .writeIDs ? historyID.map { UInt32(truncatingIfNeeded: $0.rawValue) } : nil
    }

    /// The position after the current revision.
    public var position: StreamPosition { StreamPosition([revision.next.rawValue], history: positionHistory) }
}
