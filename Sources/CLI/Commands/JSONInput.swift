import CLISupport
import JSON
import ParleyClient
import Platform
import Primitives
import Text

/// A request body from an argument, a file or standard input.
struct JSONInput {
    let bytes: [UInt8]

    init(_ argument: String, limit: Int) throws(CommandFailure) {
        let text: [UInt8] = try readJSONArgument(argument, limit: limit)
        guard argument != "-", let first = text.first(where: { $0 > UInt8(ascii: " ") }),
            !"{[".utf8.contains(first)
        else {
            bytes = text
            return
        }
        bytes = try Self.contents(ofFile: argument, limit: limit)
    }

    static func contents(ofFile argument: String, limit: Int) throws(CommandFailure) -> [UInt8] {
        let name: String = Terminal.printable(argument.rawBytes)
        let content: [UInt8]? = try withSystemErrors("cannot read the file \(name)") {
            () throws(SystemError) in
            let file: Descriptor = try openInput(argument)
            return try Terminal.readAll(file.number, limit: limit)
        }
        guard let content else { throw CommandFailure(.failure, "\(name) holds more than \(limit) bytes") }
        return utf8Text(content)
    }

    /// Runs a request, and adds the line to an error that names a byte or a field of its body.
    func namingLine(_ send: () throws(ClientError) -> ParleyResponse) throws(CommandFailure) -> ParleyResponse
    {
        do throws(ClientError) {
            return try send()
        } catch {
            var failure: CommandFailure = CommandFailure(error)
            if case .refused(let problem) = error, let offset = offset(of: problem) {
                failure.message += " (line \(lineNumber(at: offset, in: bytes)))"
            }
            throw failure
        }
    }

    private func offset(of problem: Problem) -> Int? {
        guard let json = try? JSONValue(parsing: problem.body) else { return nil }
        return json.number("offset").map { Int(clamping: $0) }
            ?? (json.items("errors")?.first?.text("field") ?? json.text("parameter")).flatMap(
                offset(ofField:))
    }

    /// Finds a path such as `tasks[3].kind`, or the part of it that exists.
    func offset(ofField path: String) -> Int? {
        guard var reader = try? JSONReader(bytes) else { return nil }
        var offset: Int?
        for step in path.split(whereSeparator: ".[]".contains) {
            guard (try? Self.enter(step, &reader)) == true, (try? reader.peek()) != nil else { break }
            offset = reader.offset
        }
        return offset
    }

    private static func enter(_ step: Substring, _ reader: inout JSONReader) throws(JSONError) -> Bool {
        if var remaining = Int(step), try reader.peek() == .array {
            try reader.beginArray()
            while try reader.nextElement() {
                if remaining == 0 { return true }
                remaining -= 1
                try reader.skip()
            }
            return false
        }
        try reader.beginObject()
        while let name = try reader.nextName() {
            if name == step { return true }
            try reader.skip()
        }
        return false
    }
}
