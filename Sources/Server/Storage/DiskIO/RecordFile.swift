package import Platform
package import Primitives

/// A small file with one checksummed record. It is overwritten in place, which needs no space on a full disk.
package struct RecordFile {
    package static let maxBytes: Int = 256

    let directory: String
    let name: String

    package init(directory: String, name: String) {
        self.directory = directory
        self.name = name
    }

    /// Returns nil if the file is missing or damaged.
    package func read<Value>(upTo limit: Int = maxBytes, _ decode: (inout ByteReader) throws -> Value)
        -> Value?
    {
        guard let file = try? Files.open(path, .read),
            let bytes = try? file.read(at: 0, count: min(limit, Int(file.size())))
        else { return nil }
        var record: ByteReader = ByteReader(bytes)
        guard let contents: [UInt8] = try? Array(record.sized()), let checksum: UInt32 = try? record.fixed(),
            checksum == CRC32C.checksum(contents)
        else { return nil }
        var body: ByteReader = ByteReader(contents)
        return try? decode(&body)
    }

    package func write(isDurable: Bool, _ encode: (inout ByteWriter) -> Void) throws(SystemError) {
        var body: ByteWriter = ByteWriter(capacity: Self.maxBytes)
        encode(&body)
        var record: ByteWriter = ByteWriter(capacity: Self.maxBytes)
        record.sized(body.bytes)
        record.fixed(CRC32C.checksum(body.bytes))
        let file: Descriptor = try Files.open(path, .createOrUpdate)
        try file.write(record.bytes, at: 0)
        guard isDurable else { return }
        try file.sync()
        try Files.syncDirectory(directory)
    }

    package var path: String { "\(directory)/\(name)" }
}
