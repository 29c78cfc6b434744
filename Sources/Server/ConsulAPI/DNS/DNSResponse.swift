/// The data of a resource record.
enum RecordData: Hashable {
    /// An A or AAAA record, depending on the number of bytes.
    case address([UInt8])
    case alias(DomainName)
    case service(weight: UInt16, port: UInt16, target: DomainName)
    case authority(of: DomainName)
    case nameServer(of: DomainName)

    var type: RecordType {
        switch self {
        case .address(let bytes): bytes.count == 4 ? .a : .aaaa
        case .alias: .cname
        case .service: .srv
        case .authority: .soa
        case .nameServer: .ns
        }
    }
}

/// The response to a query. All TTLs are 0, so that no cache keeps a failed instance.
package struct DNSResponse {
    package enum Code: UInt16, CaseIterable, Sendable {
        case noError, formatError, serverFailure, nameError, notImplemented, refused
        case badVersion = 16

        package var mnemonic: String {
            switch self {
            case .noError: "NOERROR"
            case .formatError: "FORMERR"
            case .serverFailure: "SERVFAIL"
            case .nameError: "NXDOMAIN"
            case .notImplemented: "NOTIMP"
            case .refused: "REFUSED"
            case .badVersion: "BADVERS"
            }
        }
    }

    package let code: Code
    /// The zone, if the response is authoritative.
    var zone: DomainName?
    var answers: [RecordData] = []
    /// The addresses of SRV targets, for the additional section.
    var targetAddresses: [DomainName: [UInt8]] = [:]
    /// A short text for an Extended DNS Error (RFC 8914), which `dig` prints.
    var reason: String?
    /// Describes the age of data that no leader has confirmed recently, in an Extended DNS Error.
    package var staleness: String?

    /// Encodes as many records as fit. Only a missing answer or SOA is truncation (RFC 2181, section 9).
    package func encoded(for query: DNSQuery) -> [UInt8] {
        let options = query.edns == nil ? [] : optRecord(for: query)
        var writer = RecordWriter(query.question, limit: query.maxResponseBytes - options.count)
        var (answerCount, authorityCount, additionalCount) = (0, 0, options.isEmpty ? 0 : 1)
        var flags = HeaderFlag.response | code.rawValue & 0xf
        flags |= query.flags & (HeaderFlag.opcode | HeaderFlag.recursionDesired)
        if let zone, let name = query.question?.name {
            flags |= HeaderFlag.authoritative
            for answer in answers {
                guard writer.append(answer, owner: name) else { break }
                answerCount += 1
            }
            if answers.isEmpty, writer.append(.authority(of: zone), owner: zone) { authorityCount = 1 }
            let required: Int = query.acceptsSubset ? 1 : max(answers.count, 1)
            if answerCount + authorityCount < required { flags |= HeaderFlag.truncated }
        }
        var unwritten = targetAddresses
        for case .service(_, _, let target) in answers.prefix(answerCount) {
            guard let address = unwritten.removeValue(forKey: target) else { continue }
            guard writer.append(.address(address), owner: target) else { break }
            additionalCount += 1
        }
        let counts = [query.question == nil ? 0 : 1, answerCount, authorityCount, additionalCount]
        return networkBytes([query.id, flags] + counts.map { UInt16($0) }) + writer.bytes + options
    }

    private func optRecord(for query: DNSQuery) -> [UInt8] {
        let extendedError: UInt16 = 15
        let otherError: UInt16 = 0
        let staleAnswer: UInt16 = 3
        var data: [UInt8] = []
        if let text = (reason ?? staleness)?.utf8 {
            let info: UInt16 = reason == nil ? staleAnswer : otherError
            data = networkBytes([extendedError, UInt16(2 + text.count), info]) + text
        }
        let (size, extendedCode) = (UInt16(DNSQuery.maxDatagramBytes), (code.rawValue >> 4) << 8)
        // The DO bit must be copied, even without DNSSEC (RFC 3225, section 3).
        let flags: UInt16 = query.edns?.isDNSSECOK == true ? 0x8000 : 0
        let fields: [UInt16] = [RecordType.opt.rawValue, size, extendedCode, flags, UInt16(data.count)]
        return [0] + networkBytes(fields) + data
    }
}
