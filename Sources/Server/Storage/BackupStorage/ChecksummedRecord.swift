import Primitives

/// The frame of a small file: a magic string, the contents with their length, and a checksum.
enum ChecksummedRecord {
    static func seal(_ contents: [UInt8], magic: [UInt8]) -> [UInt8] {
        var record: ByteWriter = ByteWriter(capacity: contents.count)
        record.raw(magic)
        record.sized(contents)
        record.fixed(CRC32C.checksum(contents))
        return record.take()
    }

    static func open(_ bytes: [UInt8], magic: [UInt8]) throws(ByteReaderError) -> ByteReader {
        var record: ByteReader = ByteReader(bytes)
        guard Array(try record.raw(magic.count)) == magic else { throw .malformed }
        let contents: [UInt8] = Array(try record.sized())
        guard try record.fixed() == CRC32C.checksum(contents) else { throw .malformed }
        return ByteReader(contents)
    }
}
