import JSON

extension AsyncParley {
    /// An instance of a service.
    public struct ServiceInstance: Sendable, Equatable {
        /// The worst status of an instance's health checks.
        public enum Status: String, Sendable { case passing, warning, critical }

        /// The service's name, the instance's ID, and its IP address or host name.
        public let service, id, address: String
        /// The port.
        public let port: Int
        /// The tags by which queries can select it.
        public let tags: [String]
        /// The metadata.
        public let meta: [String: String]
        /// Its relative share of the traffic in its current status.
        public let weight: Int
        /// Its health.
        public private(set) var status = Status.passing

        /// Describes an instance to register. The ID defaults to `address:port`.
        public init(
            _ service: String, id: String? = nil, address: String, port: Int, tags: [String] = [],
            meta: [String: String] = [:], weight: Int = 1
        ) {
            (self.service, self.id) = (service, id ?? "\(address):\(port)")
            (self.address, self.port, self.tags, self.meta, self.weight) = (address, port, tags, meta, weight)
        }

        init(_ fields: Fields) throws {
            let status = try fields.require(Status(rawValue: fields.text("status")), "status")
            let weights = try fields.require(fields.object("weights"), "weights")
            try self.init(
                fields.text("service"), id: fields.text("id"), address: fields.text("address"),
                port: fields.count("port"), tags: fields.json.items("tags")?.compactMap(\.string) ?? [],
                meta: fields.json["meta"]?.members?.reduce(into: [:]) { $0[$1.name] = $1.value.string }
                    ?? [:],
                weight: weights.count(status == .warning ? "warning" : "passing"))
            self.status = status
        }
    }

    /// Returns the instances of a service that have all of these tags.
    public func discover(_ service: String, tags: [String] = [], includeCritical: Bool = false) async throws
        -> [ServiceInstance]
    {
        try await sender.send(.instances(of: service, tags: tags, includesCritical: includeCritical)).object()
            .objects("instances").map(ServiceInstance.init)
    }

    /// Streams the result of ``discover(_:tags:includeCritical:)``, now and whenever it changes. Brief states
    /// may be skipped.
    public func follow(_ service: String, tags: [String] = [], includeCritical: Bool = false)
        -> Results<[ServiceInstance]>
    {
        var request = ParleyRequest.instances(of: service, tags: tags, includesCritical: includeCritical)
        request.path = "/watch" + request.path
        return states(request, with: "instances") { try $0.objects("instances").map(ServiceInstance.init) }
    }
}
