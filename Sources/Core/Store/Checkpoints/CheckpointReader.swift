import Primitives

/// Reads a checkpoint from chunks of any size and builds the keyspace in bulk.
///
/// Do not use the reader again after an error, and do not trust any of the file until ``finish()`` has
/// returned.
public struct CheckpointReader: Sendable {
    /// The checkpoint's header, once it has been received.
    public private(set) var header: CheckpointHeader?
    /// The number of bytes in complete, verified blocks.
    public private(set) var verifiedBytes = 0

    private static let trailingBytes = "unexpected bytes after the checkpoint's footer"

    private let limits: Limits
    private var buffer: [UInt8] = []
    private var chain = CheckpointChain()
    private var contents = CheckpointContents()
    private var shards: ShardBlockReader = ShardBlockReader()
    private var lastKind: CheckpointFormat.Kind?

    /// Whether the file may end as `etcdctl snapshot save` writes it: with zeros up to a multiple of 512
    /// bytes, and a SHA-256 digest. The digest is not checked, because the blocks have their own checksums.
    package var allowsEtcdTrailer = false

    /// Creates a reader. `limits` must equal the store limits that the Raft group's other replicas use.
    public init(limits: Limits = Limits()) { self.limits = limits }

    /// Processes the next bytes of the file.
    public mutating func receive(_ bytes: [UInt8]) throws(CheckpointError) {
        buffer.append(contentsOf: bytes)
        var position = 0
        if verifiedBytes == 0 {
            let magic = CheckpointFormat.magic
            guard buffer.starts(with: magic.prefix(buffer.count)) else { throw .notACheckpoint }
            guard buffer.count >= magic.count else { return }
            position = magic.count
        }
        while buffer.count - position >= CheckpointFormat.frameSize {
            if lastKind == .footer, allowsEtcdTrailer, buffer.count - position < 512 + 32 { break }
            guard let consumed = try readBlock(at: position) else { break }
            position += consumed
        }
        guard position > CheckpointFormat.magic.count || verifiedBytes > 0 else { return }
        if position == buffer.count {
            buffer.removeAll(keepingCapacity: true)
        } else {
            buffer.removeFirst(position)
        }
    }

    /// Checks that the file is complete and returns the restored state. Call it only once.
    public mutating func finish() throws(CheckpointError) -> Keyspace {
        if lastKind == .footer, allowsEtcdTrailer, !buffer.isEmpty {
            guard buffer.count >= 32, (verifiedBytes + buffer.count) % 512 == 32,
                buffer.dropLast(32).allSatisfy({ $0 == 0 })
            else { throw .corrupt(offset: verifiedBytes, reason: Self.trailingBytes) }
            buffer = []
        }
        guard lastKind == .footer, buffer.isEmpty, let header else { throw .truncated }
        guard var keyspace = contents.keyspace(header, limits) else {
            throw .corrupt(
                offset: verifiedBytes, reason: "the revision history does not match the stored keys")
        }
        guard let carried = try? shards.finish() else {
            throw .corrupt(offset: verifiedBytes, reason: "a shard is incomplete")
        }
        keyspace.shards = carried
        return keyspace
    }

    /// Verifies and parses the block at `position` in the buffer. Returns its length, or nil if it is
    /// incomplete.
    private mutating func readBlock(at position: Int) throws(CheckpointError) -> Int? {
        let offset = verifiedBytes == 0 ? position : verifiedBytes
        if lastKind == .footer {
            throw .corrupt(offset: offset, reason: Self.trailingBytes)
        }
        let whole = buffer  // A cheap copy-on-write copy, so that the closure may mutate `self`.
        let result: Result<Int?, CheckpointError> = unsafe whole.withUnsafeBytes { bytes in
            Result { () throws(CheckpointError) in
                let frame = unsafe UnsafeRawBufferPointer(rebasing: bytes[position..<(position + 8)])
                let length = unsafe Int(UInt32(littleEndian: frame.loadUnaligned(as: UInt32.self)))
                guard length <= CheckpointFormat.maxBlockSize else {
                    throw .corrupt(offset: offset, reason: "length")
                }
                let start = position + CheckpointFormat.frameSize
                guard bytes.count >= start + length else { return nil }
                let payload = unsafe UnsafeRawBufferPointer(rebasing: bytes[start..<(start + length)])
                let stored = unsafe bytes.loadUnaligned(fromByteOffset: position + 8, as: UInt32.self)
                let file = chain.file.value
                var isIntact =
                    unsafe chain.add(frame: frame, payload: payload) == UInt32(littleEndian: stored)
                if isPlanted(.checkpointUnchecked) { isIntact = true }
                guard isIntact else { throw .corrupt(offset: offset, reason: "checksum") }
                guard unsafe frame[5] == 0, unsafe frame[6] == 0, unsafe frame[7] == 0,
                    let kind = unsafe CheckpointFormat.Kind(rawValue: frame[4]), follows(kind)
                else { throw .corrupt(offset: offset, reason: "the block's kind is unknown or out of order") }
                try unsafe parse(kind, payload, file: file, offset: offset)
                lastKind = kind
                return CheckpointFormat.frameSize + length
            }
        }
        let consumed = try result.get()
        if let consumed { verifiedBytes = offset + consumed }
        return consumed
    }

    private func follows(_ kind: CheckpointFormat.Kind) -> Bool {
        switch (lastKind, kind) {
        case (nil, .header), (.header, .items), (.header, .history), (.header, .times), (.items, .items),
            (.items, .history), (.items, .times), (.history, .history), (.history, .times),
            (.times, .rows), (.rows, .rows), (.times, .requests), (.rows, .requests),
            (.requests, .requests), (.times, .footer), (.rows, .footer), (.requests, .footer),
            (.times, .shards), (.rows, .shards), (.requests, .shards), (.shards, .shards), (.shards, .footer):
            true
        default: false
        }
    }

    private mutating func parse(
        _ kind: CheckpointFormat.Kind, _ payload: UnsafeRawBufferPointer, file: UInt64, offset: Int
    ) throws(CheckpointError) {
        var reader = unsafe RawReader(payload)
        do {
            switch kind {
            case .header: try unsafe readHeader(&reader)
            case .items: try unsafe contents.readItems(&reader)
            case .history: try unsafe contents.readHistory(&reader)
            case .times: try unsafe contents.readTimes(&reader)
            case .rows: try unsafe contents.readRows(&reader)
            case .requests: try unsafe contents.readRequests(&reader)
            case .shards: try shards.read(unsafe [UInt8](try reader.raw(payload.count)), limits: limits)
            case .footer: try unsafe contents.checkFooter(&reader, file: file)
            }
            try unsafe reader.expectEnd()
        } catch let error as CheckpointError {
            throw error
        } catch {
            throw .corrupt(offset: offset, reason: "contents")
        }
    }

    private mutating func readHeader(_ reader: inout RawReader) throws {
        let version: UInt32 = try unsafe reader.fixed()
        guard version == CheckpointFormat.version else { throw CheckpointError.unknownVersion(version) }
        let header = unsafe CheckpointHeader(
            cluster: ClusterID(try reader.fixed()), group: GroupID(try reader.varint()),
            index: LogIndex(try reader.varint()), term: Term(try reader.varint()),
            configuration: [UInt8](try reader.sized(upTo: CheckpointFormat.maxBlockSize)),
            revision: Revision(try reader.varint()), compactRevision: Revision(try reader.varint()),
            lastTime: WallTime(milliseconds: try reader.fixed()))
        // A real revision never reaches 2^63.
        let isValid =
            header.revision > .zero && header.revision.rawValue < 1 << 63
            && header.compactRevision <= header.revision
        guard isValid, header.lastTime.milliseconds >= 0 else { throw ByteReaderError.malformed }
        contents.revision = header.revision.rawValue
        contents.oldestRevision = try unsafe reader.varint()
        contents.oldestKey = unsafe [UInt8](try reader.sized(upTo: Limits.keyBytes))
        contents.lastNumber = try unsafe reader.varint()
        try unsafe contents.requests.readHead(&reader)
        try unsafe contents.relayedWrites.read(&reader)
        self.header = header
    }
}
