import Curl
public import Primitives

/// A transport that uses libcurl and keeps connections alive between requests. Not thread-safe.
public final class CurlTransport: Transport {
    private var client = HTTPClient(files: .ofProcess)

    /// Creates a transport without connecting. For `https`, the environment may name PEM files with the
    /// trusted CAs (`PARLEY_CA`) and the client certificate (`PARLEY_CLIENT_CERT`, `PARLEY_CLIENT_KEY`).
    public init() {}

    /// Sends the request and waits for the response.
    public func perform(
        _ call: Call, at endpoint: Endpoint, timeout: Instant.Span, connectTimeout: Instant.Span
    ) -> Attempt {
        var request = HTTPCall(call.method, endpoint.url + call.target, body: call.body)
        request.headers = call.fields
        if !call.fields.contains(where: { $0.name == "Authorization" }) {
            request.headers += endpoint.credentials
        }
        request.timeout = timeout
        request.connectTimeout = connectTimeout
        do throws(CurlError) {
            let answer = try client.perform(request)
            let fields = answer.headers.map { (name: $0.name.lowercased(), value: $0.value) }
            return .answered(
                Answer(status: answer.status, fields: fields, body: answer.body, endpoint: endpoint))
        } catch {
            return .failed(reason: error.reason, mayHaveArrived: error.reached)
        }
    }
}
