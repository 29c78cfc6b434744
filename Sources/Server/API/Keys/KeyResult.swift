package import HTTP
package import Primitives
package import Store

/// What the response to a read shows of a key.
protocol KeyVersion {
    var value: [UInt8] { get }
    var valueCount: Int { get }
    var type: String? { get }
    var lease: String? { get }
    var modRevision: Revision { get }
    var createRevision: Revision { get }
    var version: UInt64 { get }
}

extension Row: KeyVersion {}

/// The success of a ``KeyCommand``, from which the relaying node renders the response.
package enum KeyResult: Sendable, Equatable {
    package struct Value: KeyVersion, Sendable, Equatable {
        let modRevision: Revision, createRevision: Revision
        let version: UInt64
        let value: [UInt8]
        let type: String?, lease: String?

        var valueCount: Int { value.count }
    }

    /// `leader` is the node to which the replica has forwarded the write.
    case put(Revision, created: Revision, version: UInt64, leader: String?)
    case deleted(count: Int, Revision, leader: String?)
    case found(Value, at: Revision)

    /// Returns nil for any other outcome than a plain success.
    package init?(_ outcome: Outcome, leader: String?) {
        switch outcome {
        case .put(let put) where put.previous == nil && put.lease == nil:
            self = .put(put.revision, created: put.createRevision, version: put.version, leader: leader)
        case .deleted(let count, let revision, nil): self = .deleted(count: count, revision, leader: leader)
        default: return nil
        }
    }

    package init(_ row: Row, at revision: Revision) {
        let value: Value = Value(
            modRevision: row.modRevision, createRevision: row.createRevision, version: row.version,
            value: row.value, type: row.type, lease: row.lease)
        self = .found(value, at: revision)
    }

    package var status: Int { if case .put(_, _, version: 1, _) = self { 201 } else { 200 } }
}

// MARK: - Rendering

extension HTTPAPI {
    /// Renders a success as the replica would, if this API has the name of the replica's node.
    package func render(_ result: KeyResult, of command: KeyCommand, id: RequestID?) -> HTTP.Response {
        func render(_ outcome: Outcome, at revision: Revision, leader: String?) -> HTTP.Response {
            var context: ResponseContext = ResponseContext(revision: revision)
            context.requestID = id
            context.servedBy = leader
            return self.render(outcome, of: command, context: context)
        }
        switch result {
        case .put(let revision, let created, let version, let leader):
            let put: PutOutcome = PutOutcome(revision: revision, createRevision: created, version: version)
            return render(.put(put), at: revision, leader: leader)
        case .deleted(let count, let revision, let leader):
            return render(
                .deleted(count: count, revision: revision, previous: nil), at: revision, leader: leader)
        case .found(let value, let revision):
            var query: KeyQuery = KeyQuery(key: command.key)
            query.meta = command.wantsMetadata
            var context: ResponseContext = ResponseContext(revision: revision)
            context.consistency = .linearizable
            return self.render(value, query, revision: revision, traits: RequestTraits(), context: context)
        }
    }

    package func render(_ outcome: Outcome, of command: KeyCommand, context: ResponseContext) -> HTTP.Response
    {
        render(write: command.writePlan, outcome: outcome, context: context)
    }

    package func render(missing key: [UInt8], traits: RequestTraits, context: ResponseContext)
        -> HTTP.Response
    {
        let missing: Problem = Problem(.keyNotFound, "there is no key '\(readable(key))'")
            .with("key", .bytes(key))
        return problem(suggestingList(missing, forMissing: key), traits: traits, context: context)
    }
}

// MARK: - Encoding

extension KeyResult {
    private enum Tag: UInt8 { case put, deleted, found }

    package func encode(into writer: inout ByteWriter) {
        func write(_ tag: Tag, _ revision: Revision, _ first: UInt64, _ second: UInt64, _ text: String?) {
            writer.write(atMost: 1 + 3 * ByteBuilder.maxVarintCount) {
                $0.byte(tag.rawValue)
                $0.varint(revision.rawValue)
                $0.varint(first)
                $0.varint(second)
            }
            writer.string(text ?? "")
        }
        switch self {
        case .put(let revision, let created, let version, let leader):
            write(.put, revision, created.rawValue, version, leader)
        case .deleted(let count, let revision, let leader):
            write(.deleted, revision, UInt64(count), 0, leader)
        case .found(let value, let revision):
            write(.found, revision, value.createRevision.rawValue, value.version, value.type)
            writer.counter(value.modRevision)
            writer.string(value.lease ?? "")
            writer.sized(value.value)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let tag = Tag(rawValue: try reader.byte()) else { throw .malformed }
        let revision: Revision = Revision(try reader.varint())
        let (first, second): (UInt64, UInt64) = (try reader.varint(), try reader.varint())
        let text: String? = try Self.text(&reader)
        switch tag {
        case .put: self = .put(revision, created: Revision(first), version: second, leader: text)
        case .deleted: self = .deleted(count: Int(clamping: first), revision, leader: text)
        case .found:
            let modRevision: Revision = Revision(try reader.varint())
            let lease: String? = try Self.text(&reader)
            let value: Value = Value(
                modRevision: modRevision, createRevision: Revision(first), version: second,
                value: Array(try reader.sized()), type: text, lease: lease)
            self = .found(value, at: revision)
        }
    }

    private static func text(_ reader: inout ByteReader) throws(ByteReaderError) -> String? {
        let bytes: ArraySlice<UInt8> = try reader.sized()
        return bytes.isEmpty ? nil : String(decoding: bytes, as: UTF8.self)
    }
}
