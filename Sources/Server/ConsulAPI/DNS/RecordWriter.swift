/// Writes the sections that follow a message's header, up to a size limit for the whole message.
struct RecordWriter {
    private static let maxPointer = 0x3fff
    /// The SOA's serial, refresh, retry, expiry and negative TTL. No secondary server uses the first four.
    private static let authorityNumbers: [UInt32] = [1, 3_600, 600, 86_400, 0]

    private(set) var bytes: [UInt8] = []
    private let limit: Int
    /// The positions of the names that a later record's owner can point to.
    private var offsets: [DomainName: Int] = [:]

    init(_ question: DNSQuery.Question?, limit: Int) {
        self.limit = limit
        guard let question else { return }
        write(question.name)
        bytes += networkBytes([question.type, question.recordClass])
    }

    private var position: Int { DNSQuery.headerBytes + bytes.count }

    /// Returns false, and writes nothing, if the record does not fit.
    mutating func append(_ record: RecordData, owner: DomainName) -> Bool {
        let start = bytes.count
        if let offset = offsets[owner] {
            bytes += networkBytes([0xc000 | UInt16(offset)])
        } else {
            write(owner)
        }
        // The zeros are the two halves of the TTL, and the length that is set below.
        bytes += networkBytes([record.type.rawValue, DNSQuery.internetClass, 0, 0, 0])
        let dataStart = bytes.count
        write(record)
        bytes.replaceSubrange(
            dataStart - 2..<dataStart, with: networkBytes([UInt16(bytes.count - dataStart)]))
        if position <= limit { return true }
        bytes.removeSubrange(start...)
        offsets = offsets.filter { $0.value < position }
        return false
    }

    private mutating func write(_ record: RecordData) {
        switch record {
        case .address(let address): bytes += address
        case .alias(let name): write(name)
        case .service(let weight, let port, let target):
            let priority: UInt16 = 1
            bytes += networkBytes([priority, weight, port])
            write(target)
        case .nameServer(let zone): write(zone.prepending("ns"))
        case .authority(let zone):
            write(zone.prepending("ns"))
            write(zone.prepending("hostmaster"))
            bytes += networkBytes(Self.authorityNumbers)
        }
    }

    /// Writes a name in full, as RFC 2782 requires for the target of an SRV record.
    private mutating func write(_ name: DomainName) {
        if position <= Self.maxPointer, offsets[name] == nil { offsets[name] = position }
        for label in name.labels {
            bytes.append(UInt8(label.count))
            bytes += label
        }
        bytes.append(0)
    }
}

/// Returns the numbers in network byte order.
package func networkBytes<Number: FixedWidthInteger & UnsignedInteger>(_ numbers: [Number]) -> [UInt8] {
    var bytes: [UInt8] = []
    for number in numbers {
        for shift in stride(from: Number.bitWidth - 8, through: 0, by: -8) {
            bytes.append(UInt8(truncatingIfNeeded: number >> shift))
        }
    }
    return bytes
}
