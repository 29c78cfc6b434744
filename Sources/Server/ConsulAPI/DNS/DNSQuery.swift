import Primitives

enum RecordType: UInt16 {
    case a = 1
    case ns = 2
    case cname = 5
    case soa = 6
    case aaaa = 28
    case srv = 33
    case opt = 41
    case ixfr = 251
    case axfr = 252
    case any = 255
}

/// The bits of a header's second field.
enum HeaderFlag {
    static let response: UInt16 = 0x8000, opcode: UInt16 = 0x7800, authoritative: UInt16 = 0x0400
    static let truncated: UInt16 = 0x0200, recursionDesired: UInt16 = 0x0100
}

/// A parsed query (RFC 1035, section 4.1), with EDNS (RFC 6891).
package struct DNSQuery: Sendable {
    /// The size limit of a query, and of a response over UDP.
    package static let maxDatagramBytes = 4_096
    static let headerBytes = 12, internetClass: UInt16 = 1

    struct Question {
        let name: DomainName, type: UInt16, recordClass: UInt16
    }

    private struct Malformed: Error {}

    let id: UInt16, flags: UInt16
    private let isOverTCP: Bool
    /// Nil if the query is malformed.
    private(set) var question: Question?
    private(set) var edns: (payloadSize: Int, version: UInt8, isDNSSECOK: Bool)?

    /// Returns nil for a message that must be ignored. Responding to a response could start a loop.
    package init?(_ message: ArraySlice<UInt8>, isOverTCP: Bool) {
        var reader = ByteReader(message)
        guard message.count >= Self.headerBytes, let id = try? reader.uint16(),
            let flags = try? reader.uint16(), flags & HeaderFlag.response == 0
        else { return nil }
        (self.id, self.flags, self.isOverTCP) = (id, flags, isOverTCP)
        question = try? readSections(&reader)
    }

    /// Whether some of the answers will do. musl before 1.2.4 has neither EDNS nor TCP, and forwarders empty
    /// a truncated response.
    var acceptsSubset: Bool { !isOverTCP && edns == nil && question?.type != RecordType.srv.rawValue }

    var maxResponseBytes: Int {
        isOverTCP ? Int(UInt16.max) : min(max(edns?.payloadSize ?? 0, 512), Self.maxDatagramBytes)
    }

    private mutating func readSections(_ reader: inout ByteReader) throws -> Question? {
        // Without a question, the error must still have an OPT record (RFC 6891, section 6.1.1).
        let questionCount = try reader.uint16()
        guard questionCount <= 1 else { throw Malformed() }
        let firstAdditional = try Int(reader.uint16()) + Int(reader.uint16())
        let recordCount = try firstAdditional + Int(reader.uint16())
        var question: Question?
        if questionCount == 1 {
            guard let name = try Self.readName(&reader) else { throw Malformed() }
            question = try Question(name: name, type: reader.uint16(), recordClass: reader.uint16())
        }
        for index in 0..<recordCount {
            let owner = try Self.readName(&reader)
            let (type, size, ttl) = try (reader.uint16(), reader.uint16(), Array(reader.raw(4)))
            _ = try reader.raw(Int(reader.uint16()))
            guard type == RecordType.opt.rawValue else { continue }
            guard edns == nil, owner?.labels == [], index >= firstAdditional else { throw Malformed() }
            edns = (Int(size), ttl[1], ttl[2] & 0x80 != 0)
        }
        try reader.expectEnd()
        return question
    }

    /// Skips a compressed name and returns nil. Pointers are never followed: the question comes first, so it
    /// has nothing to point to, and no other name is needed.
    private static func readName(_ reader: inout ByteReader) throws -> DomainName? {
        var (name, size) = (DomainName(labels: []), 1)
        while case let length = Int(try reader.byte()), length > 0 {
            if length >= 0xc0 {
                _ = try reader.byte()
                return nil
            }
            size += 1 + length
            guard length <= DomainName.maxLabelBytes, size <= DomainName.maxEncodedBytes else {
                throw Malformed()
            }
            name.labels.append(Array(try reader.raw(length)))
        }
        return name
    }
}

extension ByteReader {
    mutating func uint16() throws(ByteReaderError) -> UInt16 { try fixed(UInt16.self).byteSwapped }
}
