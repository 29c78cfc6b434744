import Primitives

/// Answers queries for the names of services, with authority and without recursion.
package struct ServiceZone {
    /// The longest domain below which the name of an IPv6 address still fits.
    package static let maxDomainBytes = 200
    /// The size of an A record, which is the smallest.
    private static let minRecordBytes = 16

    package enum Host: Sendable {
        /// An IP address of 4 or 16 bytes.
        case address([UInt8])
        case name(DomainName)

        /// Whether this is `0.0.0.0` or `::`, which would lead each client to its own machine.
        package var isUnspecified: Bool {
            guard case .address(let bytes) = self else { return false }
            let mappedPrefix: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 255, 255]
            return bytes.dropFirst(bytes.starts(with: mappedPrefix) ? mappedPrefix.count : 0).allSatisfy {
                $0 == 0
            }
        }
    }

    /// An instance that may receive traffic.
    package struct Instance: Sendable {
        package var host: Host
        let port: UInt16, weight: UInt16, tags: [String]
        /// Addresses for the IP version that `host` does not have.
        package var otherAddresses: [[UInt8]] = []

        package init(host: Host, port: UInt16, weight: UInt16, tags: [String]) {
            (self.host, self.port, self.weight) = (host, port, weight)
            self.tags = tags.map { $0.lowercased() }
        }
    }

    package enum Subject: Hashable, Sendable {
        case service(String)
        case node(String)
    }

    package enum Lookup: Sendable {
        case instances([Instance])
        /// There are no instances, but a longer name ends in this one.
        case emptyNonTerminal
        /// The subject may not be shown. It looks absent, because REFUSED would end a resolver's search list.
        case hidden(reason: String)
        case unavailable(reason: String)
    }

    /// The longest comes first, because one may be below another.
    private let domains: [DomainName]
    private let datacenter: String
    private var random: SeededRandom

    package init(domains: [DomainName], datacenter: String, seed: UInt64) {
        self.datacenter = datacenter
        self.domains = domains.sorted { $0.labels.count > $1.labels.count }
        random = SeededRandom(seed: seed)
    }

    package mutating func respond(
        to query: DNSQuery, lookUp: (Subject, _ namespace: String?) -> Lookup
    ) -> DNSResponse {
        guard query.flags & HeaderFlag.opcode == 0 else { return DNSResponse(code: .notImplemented) }
        guard let question = query.question else { return DNSResponse(code: .formatError) }
        guard query.edns?.version ?? 0 == 0 else { return DNSResponse(code: .badVersion) }
        // A subset is a valid answer to ANY (RFC 8482).
        let type = question.type == RecordType.any.rawValue ? .a : RecordType(rawValue: question.type)
        guard question.recordClass == DNSQuery.internetClass, type != .axfr, type != .ixfr else {
            return DNSResponse(code: .refused, reason: "zone transfers and other classes are not served")
        }
        for domain in domains {
            guard let labels = question.name.labels(below: domain) else { continue }
            var records: [RecordData] =
                labels.isEmpty ? [.authority(of: domain), .nameServer(of: domain)] : []
            switch ZoneName(labels, datacenter: datacenter) {
            case .unknown: return DNSResponse(code: .nameError, zone: domain)
            case .emptyNonTerminal: break
            case .address(let address):
                if Host.address(address).isUnspecified { return DNSResponse(code: .nameError, zone: domain) }
                records = [.address(address)]
            case .registered(let readings, let namespace):
                switch Self.resolve(readings, lookUp: { lookUp($0, namespace) }) {
                case .emptyNonTerminal: break
                case .hidden(let reason): return DNSResponse(code: .nameError, zone: domain, reason: reason)
                case .unavailable(let reason): return DNSResponse(code: .serverFailure, reason: reason)
                case .instances(let instances):
                    // A node has no port.
                    if type == .srv, case .node? = readings.first?.subject, !instances.isEmpty { break }
                    let resolved: [Instance] =
                        type == .a || type == .aaaa ? resolvingAliases(of: instances, lookUp) : instances
                    return response(with: resolved, type, in: domain, maxBytes: query.maxResponseBytes)
                }
            }
            return DNSResponse(code: .noError, zone: domain, answers: records.filter { $0.type == type })
        }
        return DNSResponse(code: .refused, reason: "the name is outside --dns-domain")
    }

    /// Replaces names in this zone by their instances, because forwarders do not follow an alias.
    private func resolvingAliases(of instances: [Instance], _ lookUp: (Subject, String?) -> Lookup)
        -> [Instance]
    {
        var resolved: Set<DomainName> = []
        return instances.flatMap { instance -> [Instance] in
            guard case .name(let name) = instance.host,
                let labels = domains.lazy.compactMap({ name.labels(below: $0) }).first,
                case .registered(let readings, let namespace) = ZoneName(labels, datacenter: datacenter)
            else { return [instance] }
            guard resolved.insert(name).inserted else { return [] }
            guard case .instances(let found) = Self.resolve(readings, lookUp: { lookUp($0, namespace) }),
                !found.isEmpty
            else { return [instance] }
            return found
        }
    }

    /// Returns the instances of the first reading that has any.
    private static func resolve(_ readings: [ZoneName.Reading], lookUp: (Subject) -> Lookup) -> Lookup {
        var absence: Lookup = .instances([])
        // NXDOMAIN would also deny the longer names of tags and services that contain dots (RFC 8020).
        var hasLongerNames: Bool = false
        for reading in readings {
            let found: Lookup = lookUp(reading.subject)
            switch found {
            case .unavailable: return found
            case .hidden: if reading == readings.first { absence = found }
            case .emptyNonTerminal: if reading.tag == nil { hasLongerNames = true }
            case .instances(let all):
                let instances: [Instance] =
                    reading.tag.map { tag in all.filter { $0.tags.contains(tag) } } ?? all
                if !instances.isEmpty { return .instances(instances) }
                guard let tag = reading.tag else { continue }
                if all.contains(where: { $0.tags.contains { $0.hasSuffix("." + tag) } }) {
                    hasLongerNames = true
                }
            }
        }
        return hasLongerNames ? .emptyNonTerminal : absence
    }

    private mutating func response(
        with instances: [Instance], _ type: RecordType?, in domain: DomainName, maxBytes: Int
    ) -> DNSResponse {
        guard !instances.isEmpty else { return DNSResponse(code: .nameError, zone: domain) }
        var response = DNSResponse(code: .noError, zone: domain)
        var seen: Set<RecordData> = []
        // Most clients use the first record, so a random start spreads their load.
        let start = Int(random.next(below: UInt64(instances.count)))
        for instance in [instances[start...], instances[..<start]].joined() {
            guard let record = instance.record(type, in: domain), seen.insert(record).inserted else {
                continue
            }
            response.answers.append(record)
            if case .service(_, _, let target) = record, case .address(let address) = instance.host {
                response.targetAddresses[target] = address
            }
            if seen.count * Self.minRecordBytes > maxBytes { break }
        }
        // A name can have only one alias, and no address beside it.
        if [.a, .aaaa, .cname].contains(type), case .name(let name) = instances[start].host,
            instances.allSatisfy({ if case .name = $0.host { true } else { false } })
        {
            response.answers = [.alias(name)]
        }
        return response
    }
}

extension ServiceZone.Instance {
    fileprivate func record(_ type: RecordType?, in domain: DomainName) -> RecordData? {
        switch host {
        case .name(let name): type == .srv ? .service(weight: weight, port: port, target: name) : nil
        case .address(let address) where type == .srv:
            .service(weight: weight, port: port, target: ZoneName.target(for: address, in: domain))
        case .address(let address):
            ([address] + otherAddresses).map(RecordData.address).first { $0.type == type }
        }
    }
}
