package import HTTP

extension Problem {
    /// Consul's clients take status 404 for an empty store, so the other ports must not respond with it.
    package init?(misdirectedConsulRequest request: HTTP.Request) {
        guard request.hasPathPrefix("/v1/kv/") else { return nil }
        self.init(.badRequest, "this port does not serve Consul's API: use the one of --listen-consul")
    }
}
