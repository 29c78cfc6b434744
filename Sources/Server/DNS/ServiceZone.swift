import Primitives

/// Answers queries for the names of services, with authority and without recursion.
package struct ServiceZone {
    /// The longest domain below which the name of an IPv6 address still fits.
    package static let maxDomainBytes = 200
    /// The size of an A record, which is the smallest.
    private static let minRecordBytes = 16

    package enum Host {
        /// An IP address of 4 or 16 bytes.
        case address([UInt8])
        case name(DomainName)
    }

    /// An instance that may receive traffic.
    package struct Instance {
        let host: Host, port: UInt16, weight: UInt16, tags: [String]

        package init(host: Host, port: UInt16, weight: UInt16, tags: [String]) {
            (self.host, self.port, self.weight) = (host, port, weight)
            self.tags = tags.map { $0.lowercased() }
        }
    }

    package enum Lookup {
        case instances([Instance])
        case failure(DNSResponse.Code, reason: String)
    }

    /// The longest comes first, because one may be below another.
    private let domains: [DomainName]
    private var random: SeededRandom

    package init(domains: [DomainName], seed: UInt64) {
        self.domains = domains.sorted { $0.labels.count > $1.labels.count }
        random = SeededRandom(seed: seed)
    }

    package mutating func respond(
        to query: DNSQuery, lookUp: (_ service: String, _ namespace: String?) -> Lookup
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
            var records: [RecordData] = labels.isEmpty ? [.authority(of: domain)] : []
            switch ZoneName(labels) {
            case .unknown: return DNSResponse(code: .nameError, zone: domain)
            case .emptyNonTerminal: break
            case .address(let address): records = [.address(address)]
            case .service(let name, let tag, let namespace):
                switch lookUp(name, namespace) {
                case .failure(let code, let reason): return DNSResponse(code: code, reason: reason)
                case .instances(let all):
                    let instances = tag.map { tag in all.filter { $0.tags.contains(tag) } } ?? all
                    // NXDOMAIN would also deny the longer names of tags that contain dots (RFC 8020).
                    if instances.isEmpty, let tag,
                        all.contains(where: { $0.tags.contains { $0.hasSuffix("." + tag) } })
                    {
                        return DNSResponse(code: .noError, zone: domain)
                    }
                    return response(with: instances, type, in: domain, maxBytes: query.maxResponseBytes)
                }
            }
            return DNSResponse(code: .noError, zone: domain, answers: records.filter { $0.type == type })
        }
        return DNSResponse(code: .refused, reason: "the name is outside --dns-domain")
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
        case .address(let address): RecordData.address(address).type == type ? .address(address) : nil
        }
    }
}
