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
        var httpRequest = CurlRequest(request, to: endpoint)
        httpRequest.timeout = timeout
        httpRequest.connectTimeout = connectTimeout
        do throws(CurlError) {
            return .answered(ParleyResponse(try client.perform(httpRequest), from: endpoint))
        } catch {
            return .failed(reason: error.reason, mayHaveArrived: error.reached)
        }
    }
}

extension CurlRequest {
    /// Adds the endpoint's credentials, unless the request has its own.
    init(_ request: ParleyRequest, to endpoint: Endpoint) {
        self.init(request.method, endpoint.url + request.target, body: request.body)
        headers = request.headers + (request.hasHeader("Authorization") ? [] : endpoint.credentials)
    }
}

extension ParleyResponse {
    init(_ response: CurlResponse, from endpoint: Endpoint) {
        self.init(
            status: response.status, headers: response.headers.map { ($0.name.lowercased(), $0.value) },
            body: response.body, endpoint: endpoint)
    }
}
