import Curl
public import Primitives

/// A transport that uses libcurl and keeps connections alive between requests. Not thread-safe.
public final class CurlTransport: Transport {
    private var client = HTTPClient(files: .ofProcess)
    /// For each endpoint without a replica of its namespace, the URL of a replica that works.
    private var replicaURLs: [String: String] = [:]

    /// Creates a transport without connecting. For `https`, the environment may name PEM files with the
    /// trusted CAs (`PARLEY_CA`) and the client certificate (`PARLEY_CLIENT_CERT`, `PARLEY_CLIENT_KEY`).
    public init() {}

    /// Sends the request and waits for the response. If the node has no replica of the endpoint's namespace,
    /// the request goes to a node that has one, as do later requests until that node fails.
    public func perform(
        _ request: ParleyRequest, at endpoint: Endpoint, timeout: Instant.TimeAmount,
        connectTimeout: Instant.TimeAmount
    ) -> TransportResult {
        let known = replicaURLs.removeValue(forKey: endpoint.url).flatMap { Endpoint($0) }
        var candidates = (known.map { [$0.with(credentialsOf: endpoint)] } ?? []) + [endpoint]
        let deadline = ContinuousClock.now + .nanoseconds(timeout.nanoseconds)
        var (remaining, tried) = (timeout, Set<String>())
        while true {
            let target = candidates.removeFirst()
            tried.insert(target.url)
            let result = send(request, to: target, timeout: remaining, connectTimeout: connectTimeout)
            remaining = (deadline - ContinuousClock.now).span
            var failure = result
            switch result {
            case .failed(_, mayHaveArrived: true): return result
            case .failed: break
            case .answered(let response):
                guard let replicas = response.replicas else {
                    if target.url != endpoint.url, response.status < 500 {
                        replicaURLs[endpoint.url] = target.url
                    }
                    return result
                }
                candidates = replicas + candidates
                failure = .failed(
                    reason: ParleyResponse.noReplicaReason, mayHaveArrived: false)
            }
            candidates.removeAll { tried.contains($0.url) }
            guard !candidates.isEmpty, remaining >= .milliseconds(1), tried.count < 8 else { return failure }
        }
    }

    private func send(
        _ request: ParleyRequest, to endpoint: Endpoint, timeout: Instant.TimeAmount,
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
