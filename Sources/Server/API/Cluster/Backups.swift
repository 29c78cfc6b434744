// Backups. A backup is one file with the cluster's whole state at one revision, and any node can serve it.

public import HTTP
import JSON
public import Primitives
import Store

/// Identifies a backup by the last log entry that it includes.
public struct BackupID: Hashable, Sendable, CustomStringConvertible {
    /// That entry's index.
    public let index: LogIndex
    /// That entry's term.
    public let term: Term

    /// Creates the ID of the backup that ends at this entry.
    public init(index: LogIndex, term: Term) { (self.index, self.term) = (index, term) }

    init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false).map { decimal($0.utf8) }
        guard parts.count == 2, let index = parts[0], let term = parts[1] else { return nil }
        self.init(index: LogIndex(index), term: Term(term))
    }

    /// The ID as it appears in URLs.
    public var description: String { "\(index)-\(term)" }
}

/// A backup request.
public enum BackupQuery: Sendable, Equatable {
    /// List this node's backups.
    case list
    /// Create a backup, unless the newest one is up to date.
    case make
    /// Download a backup; a nil ID means an up-to-date one.
    case fetch(BackupID?, BackupPart?)
}

/// The requested byte range of a backup (RFC 9110, section 14).
public struct BackupPart: Sendable, Equatable {
    let first: UInt64
    /// Nil means the end of the file.
    let last: UInt64?
    /// The `If-Range` value, which must match the backup's `ETag` for the range to apply.
    let condition: String?

    /// Returns nil if the `Range` header is missing or unsupported; the whole file is then sent.
    init?(_ request: HTTP.Request) {
        guard let field = request.fieldText("range"), field.hasPrefix("bytes=") else { return nil }
        let ends = field.dropFirst(6).split(separator: "-", omittingEmptySubsequences: false)
        guard ends.count == 2, let first = decimal(ends[0].utf8) else { return nil }
        let last = decimal(ends[1].utf8)
        guard ends[1].isEmpty || last.map({ $0 >= first }) ?? false else { return nil }
        (self.first, self.last, condition) = (first, last, request.fieldText("if-range"))
    }
}

/// A backup's metadata.
public struct BackupNote: Sendable {
    /// The backup's ID.
    public let id: BackupID
    let bytes: Int
    let revision: Revision
    let time: WallTime
    /// The CRC-32C of the file; nil if it was not read.
    let checksum: UInt32?

    /// Creates the metadata.
    public init(id: BackupID, bytes: Int, revision: Revision, time: WallTime, checksum: UInt32?) {
        (self.id, self.bytes, self.revision) = (id, bytes, revision)
        (self.time, self.checksum) = (time, checksum)
    }

    fileprivate var tag: String { "\"\(id)-\(hexadecimal(UInt64(checksum ?? 0), digits: 8))\"" }

    fileprivate func write(to json: inout JSONWriter) {
        json.field("id", id.description)
        json.field("revision", revision)
        json.field("index", id.index.rawValue)
        json.field("term", id.term.rawValue)
        json.field("size", bytes)
        json.field("time", time.rfc3339)
        if let checksum { json.field("crc32c", hexadecimal(UInt64(checksum), digits: 8)) }
    }
}

extension RouteEntry {
    static let backups: [RouteEntry] = [
        backup("listSnapshots", .get, "/snapshots", .read(.cluster)) { _ in .list },
        backup("makeSnapshot", .post, "/snapshots", .admin(.cluster)) { _ in .make },
        backup("getSnapshot", .get, "/snapshots/{id}", .admin(.cluster)) { asked throws(Problem) in
            let name = try asked.name("snapshot name")
            let id = BackupID(name)
            guard id != nil || name == "latest" else {
                throw Problem(
                    .snapshotNotFound, "the snapshot name must be latest, or an id from GET /snapshots")
            }
            return .fetch(id, BackupPart(asked.request))
        },
    ]

    private static func backup(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ demand: Demand,
        _ query: @escaping @Sendable (Asked) throws(Problem) -> BackupQuery
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, demand, Parameter.freshness) { api, asked throws(Problem) in
            let query = try query(asked)
            // An existing backup is immutable, so reading it needs no linearizable read.
            let isNew = query == .make || asked.capture.elementsEqual("latest".utf8)
            var freshness = try api.freshness(
                asked.parameters,
                unlessSaid: isNew ? .linearizable : .stale(maxLag: nil, orLinearizable: false))
            // Writing a large backup takes a while.
            if asked.parameters[.timeout] == nil { freshness.timeout = api.settings.limits.maximumTimeout }
            return .local(
                LocalPlan(
                    view: .backup(query), freshness: freshness, traits: asked.traits, target: asked.target))
        }
    }
}

extension NativeAPI {
    /// Renders the list of this node's backups.
    public func render(
        backups: [BackupNote], traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.name("items")
            json.beginArray()
            for backup in backups {
                json.beginObject()
                backup.write(to: &json)
                json.endObject()
            }
            json.endArray()
            json.endObject()
        }
    }

    /// Renders the response to creating a backup.
    public func render(
        made backup: BackupNote, traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        var response = json(status: 202, revision: context.revision, traits: traits, context: context) {
            $0.beginObject()
            backup.write(to: &$0)
            $0.endObject()
        }
        response.addField("Location", "/snapshots/\(backup.id)")
        return response
    }

    /// Returns the response head of a backup download and the byte range to send. The range is empty if the
    /// requested one is unsatisfiable.
    public func head(
        of backup: BackupNote, _ part: BackupPart?, traits: RequestTraits, context: AnswerContext
    ) -> (response: HTTP.Response, bytes: Range<Int>) {
        let isWhole = part == nil || part?.condition.map { $0 != backup.tag } ?? false
        let first = isWhole ? 0 : Int(clamping: part?.first ?? 0)
        let last = isWhole ? backup.bytes - 1 : min(backup.bytes - 1, Int(clamping: part?.last ?? .max))
        let end = last + 1
        guard first < end else {
            var response = HTTP.Response(status: 416)
            response.addField("Content-Range", "bytes */\(backup.bytes)")
            return (response, 0..<0)
        }
        var response = HTTP.Response(
            status: isWhole ? 200 : 206, contentType: "application/octet-stream", body: [])
        if !isWhole { response.addField("Content-Range", "bytes \(first)-\(end - 1)/\(backup.bytes)") }
        response.addField("Accept-Ranges", "bytes" as StaticString)
        response.addField("ETag", backup.tag)
        response.addField("Content-Location", "/snapshots/\(backup.id)")
        response.addField("Content-Disposition", "attachment; filename=\"\(backup.id).parley\"")
        response.addField("Cache-Control", "no-store" as StaticString)
        if let checksum = backup.checksum {
            // RFC 9530.
            response.addField("Repr-Digest", "crc32c=:\(Self.base64(checksum)):")
        }
        addContext(to: &response, revision: backup.revision, traits: traits, context: context)
        return (response, first..<end)
    }

    private static func base64(_ checksum: UInt32) -> String {
        var text: [UInt8] = []
        Base64.encode([24, 16, 8, 0].map { UInt8(truncatingIfNeeded: checksum >> $0) }, into: &text)
        return String(decoding: text, as: UTF8.self)
    }
}
