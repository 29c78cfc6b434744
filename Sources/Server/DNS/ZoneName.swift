/// What a name in the zone stands for.
enum ZoneName: Equatable {
    /// `[TAG.]NAME.service[.NAMESPACE.ns]`, or `_NAME._TAG.service[.NAMESPACE.ns]`.
    case service(String, tag: String?, namespace: String?)
    /// `HEX.addr`, the target of an SRV record.
    case address([UInt8])
    /// A name that only has names below it. NXDOMAIN would deny those too (RFC 8020).
    case emptyNonTerminal
    case unknown

    /// Parses the labels before the zone's domain, in lower case.
    init(_ labels: [String]) {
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
        guard labels.isEmpty || labels.last == "service" else { return .unknown }
        guard let last = labels.dropLast().last else { return .emptyNonTerminal }
        let rest = labels.dropLast(2)
        guard last.hasPrefix("_") else {
            return .service(last, tag: rest.isEmpty ? nil : rest.joined(separator: "."), namespace: namespace)
        }
        guard let name = rest.first else { return .emptyNonTerminal }
        guard rest.count == 1, name.hasPrefix("_") else { return .unknown }
        let tag = ["_tcp", "_udp"].contains(last) ? nil : String(last.dropFirst())
        return .service(String(name.dropFirst()), tag: tag, namespace: namespace)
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
