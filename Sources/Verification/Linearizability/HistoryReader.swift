import JSON
import Primitives

/// An error in a history file.
public struct HistoryError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The line number, starting at 1.
    public let line: Int
    /// A description of the problem.
    public let reason: String

    /// The full message, such as `line 7: missing member "key"`.
    public var description: String { "line \(line): \(reason)" }
}

extension History {
    /// Parses a history file strictly.
    public init(parsing text: [UInt8]) throws(HistoryError) {
        var lines = text.split(separator: 10, omittingEmptySubsequences: false)
        if lines.last?.isEmpty == true { lines.removeLast() }
        guard let first = lines.first else {
            throw HistoryError(line: 1, reason: "the file is empty; it must begin with a header")
        }
        var header = try LineReader(first, line: 1)
        guard try header.require(header.integer("parley_history"), "parley_history") == 1 else {
            throw HistoryError(line: 1, reason: "the format version is not 1")
        }
        let isExclusive = try header.flag("exclusive")
        let start = try header.counter("start_revision") ?? Revision(1)
        try header.finish()
        var operations: [HistoryOperation] = []
        operations.reserveCapacity(lines.count)
        var ids: Set<Int> = []
        var returns: [Int: Int64] = [:]
        for (index, text) in lines.enumerated().dropFirst() {
            var line = try LineReader(text, line: index + 1)
            let operation = try line.operation()
            try line.finish()
            if !ids.insert(operation.id).inserted { throw line.error("the id \(operation.id) occurs twice") }
            if let last = operations.last, last.invoked > operation.invoked {
                throw line.error("the operation was invoked before the one on the previous line")
            }
            if let last = returns[operation.client], last > operation.invoked {
                throw line.error("client \(operation.client) had not returned from its last operation")
            }
            // Check a client's operations for overlap only against recorded return times. An operation with
            // an unknown outcome may have none, and its client continues anyway.
            if let returned = operation.returned { returns[operation.client] = returned }
            operations.append(operation)
        }
        self.init(operations, isExclusive: isExclusive, startRevision: start)
    }
}

/// Reads the JSON members of one line by name, consuming each once.
struct LineReader {
    let line: Int
    private var members: [JSONValue.Member]

    init(_ text: ArraySlice<UInt8>, line: Int) throws(HistoryError) {
        let value: JSONValue
        do throws(JSONError) {
            value = try JSONValue(parsing: text)
        } catch {
            throw HistoryError(line: line, reason: "\(error)")
        }
        try self.init(value, line: line)
    }

    init(_ value: JSONValue, line: Int) throws(HistoryError) {
        self.line = line
        guard let members = value.members else {
            throw HistoryError(line: line, reason: "a JSON object is expected")
        }
        self.members = members
    }

    func error(_ reason: String) -> HistoryError { HistoryError(line: line, reason: reason) }

    /// Throws if any member was not consumed.
    func finish() throws(HistoryError) {
        if let member = members.first { throw error("unexpected member \"\(member.name)\"") }
    }

    // MARK: Members

    /// Removes and returns a member, or returns nil if it is missing.
    mutating func take(_ name: String) -> JSONValue? {
        guard let index = members.firstIndex(where: { $0.name == name }) else { return nil }
        return members.remove(at: index).value
    }

    /// Returns a member without consuming it, or nil if it is missing.
    func peek(_ name: String) -> JSONValue? { members.first { $0.name == name }?.value }

    func require<Value>(_ value: Value?, _ name: String) throws(HistoryError) -> Value {
        guard let value else { throw error("missing member \"\(name)\"") }
        return value
    }

    mutating func integer(_ name: String) throws(HistoryError) -> Int64? {
        guard let value = take(name) else { return nil }
        guard let number = value.integer else {
            throw error("\"\(name)\" must be a whole number from -2^63 to 2^63 - 1")
        }
        return number
    }

    mutating func unsigned(_ name: String) throws(HistoryError) -> UInt64? {
        guard let value = take(name) else { return nil }
        guard let number = value.unsigned else {
            throw error("\"\(name)\" must be a whole number that is not negative")
        }
        return number
    }

    mutating func counter(_ name: String) throws(HistoryError) -> Revision? {
        try unsigned(name).map { Revision($0) }
    }

    mutating func text(_ name: String) throws(HistoryError) -> String? {
        guard let value = take(name) else { return nil }
        guard let text = value.string else { throw error("\"\(name)\" must be a string") }
        return text
    }

    mutating func flag(_ name: String) throws(HistoryError) -> Bool {
        guard let value = take(name) else { return false }
        guard let flag = value.bool else { throw error("\"\(name)\" must be true or false") }
        return flag
    }

    /// Reads bytes from the text member `name` or the base64 member `name_b64`.
    mutating func bytes(_ name: String) throws(HistoryError) -> [UInt8]? {
        let plain = try text(name)
        guard let coded = try text(name + "_b64") else { return plain.map { Array($0.utf8) } }
        if plain != nil { throw error("both \"\(name)\" and \"\(name)_b64\" are present") }
        guard let bytes = Base64.decode(Array(coded.utf8)) else {
            throw error("\"\(name)_b64\" must be padded base 64")
        }
        return bytes
    }

    mutating func elements(_ name: String) throws(HistoryError) -> [JSONValue]? {
        guard let value = take(name) else { return nil }
        guard let elements = value.elements else { throw error("\"\(name)\" must be a list") }
        return elements
    }

    mutating func object(_ name: String) throws(HistoryError) -> LineReader {
        try LineReader(try require(take(name), name), line: line)
    }
}
