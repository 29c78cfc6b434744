// Helpers that build requests and print responses.

import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives
import Text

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
    /// Creates a request for a named item of a collection, or for `rest` below that item.
    init(
        _ method: String, _ collection: String, item: String, _ rest: String = "",
        query: [(name: String, value: String?)] = []
    ) {
        self.init(method, Self.path(collection, item, rest), query: query)
    }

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

/// Prints the response's body, and the node's warning if it has one.
func printWithWarning(_ response: ParleyResponse) {
    printResponse(response.body)
    printWarning(of: response)
}

func printWarning(of response: ParleyResponse) {
    if let text = response.header("parley-warning") { printWarning(text) }
}

package func printWarning(_ text: String) {
    Terminal.write("parley: warning: \(Terminal.printable(text.rawBytes))\n", to: STDERR_FILENO)
}
