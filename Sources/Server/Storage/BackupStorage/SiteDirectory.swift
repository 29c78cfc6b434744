import Primitives
package import Store

/// Reads and writes the ``SiteRecord`` files of a location. Its calls block.
package struct SiteDirectory: Sendable {
    private static let magic: [UInt8] = Array("parley site 1\n".utf8)
    private static let maxBytes: Int = 4 << 20

    private let location: BackupTarget

    package init(in location: BackupTarget) { self.location = location }

    package func list() throws -> Set<SiteRecord> {
        let listing: BackupListing? = try location.openForReading().listing(of: SiteRecord.directory)
        return Set(listing?.files.keys.compactMap { SiteRecord($0) } ?? [])
    }

    package func write(_ record: SiteRecord, _ contents: (any BinaryCodable)? = nil) throws {
        var body: ByteWriter = ByteWriter()
        contents?.encode(into: &body)
        try open().write(record.name, bytes: ChecksummedRecord.seal(body.bytes, magic: Self.magic))
    }

    /// Returns nil if the file is missing.
    package func read<Contents: BinaryCodable>(_ record: SiteRecord) throws -> Contents? {
        let path: String = "\(SiteRecord.directory)/\(record.name)"
        guard let bytes = try location.openForReading().read(path, at: 0, count: Self.maxBytes) else {
            return nil
        }
        do throws(ByteReaderError) {
            var body: ByteReader = try ChecksummedRecord.open(bytes, magic: Self.magic)
            return try Contents(reading: &body)
        } catch { throw BackupError("\(path) is damaged") }
    }

    package func remove(_ record: SiteRecord) throws { try open().remove(record.name) }

    private func open() throws -> any BackupDestination {
        try location.subdirectory(SiteRecord.directory).open()
    }
}
