// Builds queries and decodes responses.

import Primitives
import Testing

@testable import ConsulAPI

private func pair(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 255)] }

func query(_ name: String, _ type: RecordType = .a, payloadSize: Int? = nil, version: UInt8 = 0) -> [UInt8] {
    var bytes: [UInt8] = [0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, payloadSize == nil ? 0 : 1]
    for label in name.split(separator: ".") { bytes += [UInt8(label.utf8.count)] + label.utf8 }
    bytes += [0] + pair(Int(type.rawValue)) + [0, 1]
    if let payloadSize { bytes += [0, 0, 41] + pair(payloadSize) + [0, version, 0, 0, 0, 0] }
    return bytes
}

/// A decoded response. Decoding fails unless the counts, lengths and pointers are consistent.
struct Reply {
    struct Record {
        let owner: String, type: RecordType?, data: [UInt8]
    }

    let bytes: [UInt8]
    private(set) var code: Int
    private var sections: [[Record]] = [[], [], []]

    var answers: [Record] { sections[0] }
    var authority: [Record] { sections[1] }
    var additional: [Record] { sections[2] }
    var isTruncated: Bool { bytes[2] & 2 != 0 }

    init(_ bytes: [UInt8]) throws {
        (self.bytes, code) = (bytes, Int(bytes[3] & 15))
        var reader = ByteReader(bytes[4...])
        let counts = try (0..<4).map { _ in try reader.uint16() }
        for _ in 0..<counts[0] { _ = try (name(&reader), reader.raw(4)) }
        for section in 0..<3 {
            for _ in 0..<counts[section + 1] {
                let (owner, type) = try (name(&reader), RecordType(rawValue: reader.uint16()))
                let classAndTTL = Array(try reader.raw(6))
                if type == .opt { code |= Int(classAndTTL[2]) << 4 }
                let data = Array(try reader.raw(Int(reader.uint16())))
                sections[section].append(Record(owner: owner, type: type, data: data))
            }
        }
        try reader.expectEnd()
    }

    private func name(_ reader: inout ByteReader) throws -> String {
        let length = Int(try reader.byte())
        if length == 0 { return "" }
        if length < 64 {
            return try String(decoding: reader.raw(length), as: UTF8.self) + "." + name(&reader)
        }
        let offset = (length - 0xc0) << 8 | Int(try reader.byte())
        try #require((12..<reader.rest.startIndex - 2).contains(offset))
        var earlier = ByteReader(bytes[offset...])
        return try name(&earlier)
    }
}
