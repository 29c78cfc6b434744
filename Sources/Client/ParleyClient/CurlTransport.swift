import Curl
public import Primitives

/// A transport that uses libcurl and keeps connections alive between requests. Not thread-safe.
public final class CurlTransport: Transport {
    private var client = HTTPClient(files: .ofProcess.checkingRevocation())

    /// Creates a transport without connecting. For `https`, the environment may name PEM files with the
    /// trusted CAs (`PARLEY_CA`) and the client certificate (`PARLEY_CLIENT_CERT`, `PARLEY_CLIENT_KEY`).
    public init() {}

    /// Sends the request and waits for the response.
    public func perform(
        _ request: ParleyRequest, at endpoint: Endpoint, timeout: Instant.TimeAmount,
        connectTimeout: Instant.TimeAmount
    ) -> TransportResult {
        var httpRequest = CurlRequest(request.method, endpoint.url + request.target, body: request.body)
        httpRequest.headers = request.headers
        if !request.headers.contains(where: { $0.name == "Authorization" }) {
            httpRequest.headers += endpoint.credentials
        }
        httpRequest.timeout = timeout
        httpRequest.connectTimeout = connectTimeout
        do throws(CurlError) {
            let response = try client.perform(httpRequest)
            let headers = response.headers.map { (name: $0.name.lowercased(), value: $0.value) }
            return .answered(
                ParleyResponse(
                    status: response.status, headers: headers, body: response.body, endpoint: endpoint))
        } catch {
            return .failed(reason: error.reason, mayHaveArrived: error.reached)
        }
    }
}
