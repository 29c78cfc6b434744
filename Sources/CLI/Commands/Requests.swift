// What those commands have in common that make one request and show the answer.

import ArgumentParser
import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives

/// Which part of a list is shown.
struct PageOptions: ParsableArguments {
    @Option(help: ArgumentHelp("So many at most.", valueName: "number")) var limit: Int?
    @Option(help: ArgumentHelp("Go on from where a list ended.", valueName: "cursor")) var cursor: String?

    var query: [(name: String, value: String?)] {
        given(("limit", limit.map { "\($0)" }), ("cursor", cursor))
    }
}

/// The texts that were given, as a query.
func given(_ texts: (String, String?)...) -> [(name: String, value: String?)] {
    texts.compactMap { name, text in text.map { (name, $0) } }
}

/// The lengths of time that were given, as a query.
func pairs(_ spans: (String, TimeSpan?)...) -> [(name: String, value: String?)] {
    spans.compactMap { name, span in span.map { (name, "\($0.span.milliseconds)ms") } }
}

/// The bytes of an argument, or of standard input for `-`.
func input(_ text: String, limit: Int = 16 << 20) throws(CommandFailure) -> [UInt8] {
    guard text == "-" else { return text.rawBytes }
    do throws(SystemError) {
        if let bytes = try Terminal.readAll(STDIN_FILENO, limit: limit) { return bytes }
    } catch { throw CommandFailure(.failure, "cannot read standard input: \(error.reason)") }
    throw CommandFailure(.failure, "standard input holds more than \(limit) bytes")
}

/// Likewise, for JSON: as editors save it, with a byte order mark before it.
func document(_ text: String, limit: Int = 16 << 20) throws(CommandFailure) -> [UInt8] {
    try withoutMark(try input(text, limit: limit), text == "-" ? "standard input" : "the argument")
}

/// The beginning of a text without the byte order mark that some programs write. UTF-16, as others write, is
/// refused by its name.
func withoutMark(_ bytes: [UInt8], _ source: String) throws(CommandFailure) -> [UInt8] {
    // Every text that is meant here begins with a character of ASCII.
    let isWide =
        bytes.starts(with: [0xff, 0xfe]) || bytes.starts(with: [0xfe, 0xff]) || bytes.prefix(2).contains(0)
    guard !isWide else { throw CommandFailure(.failure, "\(source) is UTF-16: save it as UTF-8") }
    return bytes.starts(with: [0xef, 0xbb, 0xbf]) ? Array(bytes.dropFirst(3)) : bytes
}

extension Call {
    /// A call with a JSON body.
    static func json(
        _ method: String, _ path: String, query: [(name: String, value: String?)] = [], _ json: [UInt8]
    ) -> Call {
        Call(method, path, query: query, fields: [("Content-Type", "application/json")], body: json)
    }
}

/// Makes a call and prints the node's answer.
func show(
    _ call: Call, _ connection: ClientOptions, waiting: Instant.Span = .zero
) throws(CommandFailure) {
    var client = try connection.client(waiting: waiting)
    let answer = try calling { () throws(ClientError) in try client.succeed(call) }
    printAnswer(answer.body)
}
