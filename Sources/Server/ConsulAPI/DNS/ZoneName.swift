/// What a name in the zone stands for.
enum ZoneName: Equatable {
    /// A subject to look up, and the tag that its instances must have.
    struct Reading: Equatable {
        let subject: ServiceZone.Subject
        var tag: String?
    }

    private static let keywords: Set<String> = ["service", "node", "addr", "ns"]

    /// `[TAG.]NAME.service`, `_NAME._TAG[.service]` or `NAME.node`, each with an optional `.NAMESPACE.ns`.
    /// Both tags and names may have dots, so there can be several readings.
    case registered([Reading], namespace: String?)
    /// `HEX.addr`, the target of an SRV record.
    case address([UInt8])
    /// A name that only has names below it. NXDOMAIN would deny those too (RFC 8020).
    case emptyNonTerminal
    case unknown

    /// Parses the labels before the zone's domain, in lower case. They may end in `DATACENTER[.dc]`.
    init(_ allLabels: [String], datacenter: String) {
        var labels: [String] = allLabels
        if labels == ["dc"] || labels.suffix(2) == [datacenter, "dc"] {
            labels = labels.dropLast(2)
        } else if labels.last == datacenter, !Self.keywords.contains(datacenter) {
            labels.removeLast()
        }
        if labels.last == "addr" {
            let address = labels.count == 2 ? Self.address(hex: labels[0]) : nil
            self = labels.count == 1 ? .emptyNonTerminal : address.map(ZoneName.address) ?? .unknown
        } else if labels.last == "ns" {
            self = Self.parse(labels.dropLast(2), namespace: labels.dropLast().last)
        } else {
            self = Self.parse(labels, namespace: nil)
        }
    }

    private static func parse(_ labels: [String], namespace: String?) -> ZoneName {
        let kind: String? = labels.last.flatMap { ["service", "node"].contains($0) ? $0 : nil }
        let name: [String] = kind == nil ? labels : labels.dropLast()
        guard let first = name.first, let last = name.last else { return .emptyNonTerminal }
        if kind == "node" {
            return .registered([Reading(subject: .node(name.joined(separator: ".")))], namespace: namespace)
        }
        if last.hasPrefix("_") {
            guard name.count > 1, first.hasPrefix("_") else { return .emptyNonTerminal }
            let service: String = String(name.dropLast().joined(separator: ".").dropFirst())
            let tag: String? = ["_tcp", "_udp"].contains(last) ? nil : String(last.dropFirst())
            return .registered([Reading(subject: .service(service), tag: tag)], namespace: namespace)
        }
        guard kind != nil else { return .unknown }
        // The shortest name comes first, so that a new service `v2.web` does not hide the tag `v2` of `web`.
        let readings: [Reading] = name.indices.reversed().map { start in
            Reading(
                subject: .service(name[start...].joined(separator: ".")),
                tag: start == 0 ? nil : name[..<start].joined(separator: "."))
        }
        return .registered(readings, namespace: namespace)
    }

    private static func address(hex: String) -> [UInt8]? {
        let digits = hex.compactMap(\.hexDigitValue)
        guard digits.count == hex.utf8.count, [8, 32].contains(digits.count) else { return nil }
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    }

    static func target(for address: [UInt8], in domain: DomainName) -> DomainName {
        domain.prepending(address.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined(), "addr")
    }
}
