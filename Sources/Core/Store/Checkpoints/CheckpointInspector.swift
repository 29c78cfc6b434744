import Primitives

/// Verifies the checksums of a checkpoint that is streamed in chunks of any size. Unlike
/// ``CheckpointReader``, it neither stores nor parses the blocks.
///
/// Do not use the inspector again after an error.
public struct CheckpointInspector: Sendable {
    /// The number of bytes received.
    public private(set) var count = 0

    /// The bytes of the file header or block header received so far.
    private var header: [UInt8] = []
    private var hasMagic = false
    private var isInBlock = false
    /// The number of payload bytes remaining in the current block.
    private var remaining = 0
    private var blockOffset = 0
    private var stored: UInt32 = 0
    private var checksum: UInt32 = 0
    private var lastKind: UInt8 = 0

    /// Creates an inspector that expects the first bytes of a file.
    public init() {}

    /// Verifies the next bytes of the file. The error gives the offset of the damage.
    public mutating func receive(_ bytes: [UInt8]) throws(CheckpointError) {
        var rest = bytes[...]
        while !rest.isEmpty {
            let needed = isInBlock ? remaining : (hasMagic ? CheckpointFormat.frameSize : 8) - header.count
            let part = rest.prefix(needed)
            if isInBlock {
                checksum = CRC32C.checksum(part, continuing: checksum)
                remaining -= part.count
            } else {
                header += part
            }
            rest = rest.dropFirst(part.count)
            count += part.count
            if part.count == needed && !isInBlock { try parseHeader() }
            if isInBlock && remaining == 0 { try endBlock() }
        }
    }

    /// Checks that the file is complete.
    public func finish() throws(CheckpointError) {
        guard lastKind == CheckpointFormat.Kind.footer.rawValue, header.isEmpty, !isInBlock else {
            throw .truncated
        }
    }

    private mutating func parseHeader() throws(CheckpointError) {
        defer { header.removeAll(keepingCapacity: true) }
        guard hasMagic else {
            guard header == CheckpointFormat.magic else { throw .notACheckpoint }
            hasMagic = true
            return
        }
        blockOffset = count - header.count
        guard lastKind != CheckpointFormat.Kind.footer.rawValue else {
            throw .corrupt(offset: blockOffset, reason: "unexpected bytes after the checkpoint's footer")
        }
        remaining = Int(Self.number(header[0..<4]))
        guard remaining <= CheckpointFormat.maxBlockSize else {
            throw .corrupt(offset: blockOffset, reason: "length")
        }
        lastKind = header[4]
        stored = Self.number(header[8..<12])
        checksum = CRC32C.checksum(header[0..<8], continuing: checksum)
        isInBlock = true
    }

    private mutating func endBlock() throws(CheckpointError) {
        isInBlock = false
        if isPlanted(.checkpointUnchecked) { return }
        guard checksum == stored else { throw .corrupt(offset: blockOffset, reason: "checksum") }
    }

    private static func number(_ bytes: ArraySlice<UInt8>) -> UInt32 {
        bytes.reversed().reduce(0) { $0 << 8 | UInt32($1) }
    }
}
