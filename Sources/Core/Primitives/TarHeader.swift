/// The header of a regular file in a tar archive (POSIX ustar). A backup of several namespaces is such an
/// archive, so that ordinary tools can list and extract its parts.
public struct TarHeader: Sendable, Equatable {
    /// The size of a header, and the unit to which files are padded with zeros.
    public static let blockSize = 512
    /// The two blocks of zeros that end an archive.
    public static let trailer = [UInt8](repeating: 0, count: 2 * blockSize)

    /// The file name, of at most 100 bytes.
    public let name: String
    /// The file size in bytes.
    public let size: Int
    /// The modification time, in whole seconds.
    public let time: WallTime

    private static let sizeField = 124..<136, timeField = 136..<148, checksumField = 148..<156
    private static let magic = Array("ustar".utf8), magicOffset = 257

    /// Creates a header.
    public init(name: String, size: Int, time: WallTime) {
        precondition(name.utf8.count <= 100, "the file name is too long for a tar header")
        (self.name, self.size) = (name, size)
        self.time = WallTime(milliseconds: max(0, time.milliseconds) / 1_000 * 1_000)
    }

    /// Parses a block. Returns nil if it is not a valid header.
    public init?(decoding block: [UInt8]) {
        guard block.count == Self.blockSize, block[Self.magicOffset...].starts(with: Self.magic),
            Self.number(block[Self.checksumField]) == Self.checksum(of: block),
            let size = Self.number(block[Self.sizeField]), let seconds = Self.number(block[Self.timeField]),
            seconds < 1 << 40
        else { return nil }
        name = String(decoding: block[..<100].prefix { $0 != 0 }, as: UTF8.self)
        self.size = size
        time = WallTime(milliseconds: Int64(seconds) * 1_000)
    }

    /// The number of zeros that follow the file.
    public var padding: Int { (Self.blockSize - size % Self.blockSize) % Self.blockSize }

    /// Returns the header's block.
    public func encode() -> [UInt8] {
        var block = [UInt8](repeating: 0, count: Self.blockSize)
        func put(_ bytes: some Collection<UInt8>, at offset: Int) {
            block.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        }
        put(name.utf8, at: 0)
        // The mode, the owner and the group.
        for (offset, value) in [(100, 0o600), (108, 0), (116, 0)] { put(Self.field(value, 8), at: offset) }
        put(Self.field(size, 12), at: Self.sizeField.lowerBound)
        put(Self.field(Int(time.milliseconds / 1_000), 12), at: Self.timeField.lowerBound)
        put("0".utf8, at: 156)
        put(Self.magic + [0] + Array("00".utf8), at: Self.magicOffset)
        put(Self.field(Self.checksum(of: block), 8), at: Self.checksumField.lowerBound)
        return block
    }

    /// Encodes a number in octal or, if it does not fit, in GNU tar's base 256.
    private static func field(_ value: Int, _ width: Int) -> [UInt8] {
        let digits = Array(String(value, radix: 8).utf8)
        guard digits.count < width else {
            return [0x80] + (0..<width - 1).reversed().map { UInt8(truncatingIfNeeded: value >> (8 * $0)) }
        }
        return [UInt8](repeating: UInt8(ascii: "0"), count: width - 1 - digits.count) + digits + [0]
    }

    private static func number(_ field: ArraySlice<UInt8>) -> Int? {
        guard field.first != 0x80 else {
            let digits = field.dropFirst().drop { $0 == 0 }
            return digits.count < 8 ? digits.reduce(0) { $0 << 8 | Int($1) } : nil
        }
        let digits = field.prefix { $0 != 0 && $0 != UInt8(ascii: " ") }
        return UInt64(String(decoding: digits, as: UTF8.self), radix: 8).map { Int($0) }
    }

    /// The sum of all bytes, with the checksum field counted as spaces.
    private static func checksum(of block: [UInt8]) -> Int {
        block.indices.reduce(0) { $0 + (checksumField.contains($1) ? 32 : Int(block[$1])) }
    }
}
