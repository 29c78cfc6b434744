// Helpers for commands that send one request and print the response.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Text

/// The pagination options of a list.
struct PageOptions: ParsableArguments {
    @Option(help: ArgumentHelp("The maximum number of items. (default: all)", valueName: "number")) var limit:
        Int?
    @Option(help: ArgumentHelp("Continue a list from this cursor.", valueName: "cursor")) var cursor: String?
}

/// Returns the non-nil values as query parameters.
func queryItems(_ texts: (String, String?)...) -> [(name: String, value: String?)] {
    texts.compactMap { name, text in text.map { (name, $0) } }
}

/// Returns the non-nil durations as query parameters.
func durationQueryItems(_ spans: (String, DurationArgument?)...) -> [(name: String, value: String?)] {
    spans.compactMap { name, span in span.map { (name, "\($0.span.milliseconds)ms") } }
}

/// The bytes of an argument, or of standard input for `-`.
func readArgument(_ text: String, limit: Int = 16 << 20) throws(CommandFailure) -> [UInt8] {
    guard text == "-" else { return text.rawBytes }
    do throws(SystemError) {
        if let bytes = try Terminal.readAll(STDIN_FILENO, limit: limit) { return bytes }
    } catch { throw CommandFailure(.failure, "cannot read standard input: \(error.reason)") }
    throw CommandFailure(.failure, "standard input holds more than \(limit) bytes")
}

/// Like ``readArgument(_:limit:)``, but decodes the bytes as text.
func readJSONArgument(_ text: String, limit: Int = 16 << 20) throws(CommandFailure) -> [UInt8] {
    utf8Text(try readArgument(text, limit: limit))
}

extension ParleyRequest {
    /// The request with the trace in `TRACEPARENT`. W3C Trace Context has a malformed one ignored.
    var traced: ParleyRequest {
        guard let text = Environment.process["TRACEPARENT"],
            let trace = TraceContext(traceparent: Array(text.utf8)[...])
        else { return self }
        var request: ParleyRequest = self
        request.headers.append(("traceparent", trace.traceparent))
        return request
    }

    /// Creates a request with a JSON body.
    static func json(
        _ method: String, _ path: String, query: [(name: String, value: String?)] = [], _ json: [UInt8]
    ) -> ParleyRequest {
        ParleyRequest(method, path, query: query, headers: [("Content-Type", "application/json")], body: json)
    }
}

/// Sends a request and prints the response.
func sendAndPrint(
    _ request: ParleyRequest, _ connection: ClientOptions, waiting: Instant.TimeAmount = .zero
) throws(CommandFailure) {
    var client = try connection.client(waiting: waiting)
    let response = try withClientErrors { () throws(ClientError) in try client.sendChecked(request) }
    printResponse(response.body)
    printWarning(of: response)
}

func printWarning(of response: ParleyResponse) {
    if let text = response.header("parley-warning") { printWarning(text) }
}

package func printWarning(_ text: String) {
    Terminal.write("parley: warning: \(Terminal.printable(text.rawBytes))\n", to: STDERR_FILENO)
}

/// Sends a request and prints one line, or the response with `--json` or if there is no such line.
func sendAndSummarize(
    _ request: ParleyRequest, _ connection: ClientOptions, _ summary: (JSONValue) -> String?
) throws(CommandFailure) {
    var client: ClusterClient<CurlTransport> = try connection.client()
    let response: ParleyResponse = try withClientErrors { () throws(ClientError) in
        try client.sendChecked(request)
    }
    guard !connection.json, let line = (try? response.json()).flatMap(summary) else {
        return printResponse(response.body)
    }
    Terminal.line(line)
}
