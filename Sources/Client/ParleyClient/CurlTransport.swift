import Curl
public import Primitives

/// Carries calls over libcurl, one after the other, and keeps connections alive between them. Belongs to one
/// thread.
public final class CurlTransport: Transport {
    private var client = HTTPClient(files: .ofProcess)

    /// Makes a transport without connections. For `https`, the environment may say which authorities to
    /// believe (`PARLEY_CA`) and what to show (`PARLEY_CLIENT_CERT`, `PARLEY_CLIENT_KEY`): files in PEM.
    public init() {}

    /// Makes the call and waits for its answer.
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
