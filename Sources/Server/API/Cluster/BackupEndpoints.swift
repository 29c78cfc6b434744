// Backups. A backup is one file with the cluster's whole state at one revision, and any node can serve it.

public import HTTP
import JSON
public import Primitives
import Store

/// Identifies a backup by the last log entry that it includes.
public struct BackupID: Hashable, Sendable, CustomStringConvertible {
    /// The index of the last log entry in the backup.
    public let index: LogIndex
    /// The term of the last log entry in the backup.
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
    case create
    /// Download a backup; a nil ID means an up-to-date one.
    case fetch(BackupID?, BackupRange?)
}

/// The requested byte range of a backup (RFC 9110, section 14).
public struct BackupRange: Sendable, Equatable {
    let first: UInt64
    /// The offset of the last requested byte; nil means the end of the file.
    let last: UInt64?
    /// The `If-Range` value, which must match the backup's `ETag` for the range to apply.
    let condition: String?

    /// Returns nil if the `Range` header is missing or unsupported; the whole file is then sent.
    init?(_ request: HTTP.Request) {
        guard let field = request.fieldText("range"), field.hasPrefix("bytes=") else { return nil }
        let bounds = field.dropFirst(6).split(separator: "-", omittingEmptySubsequences: false)
        guard bounds.count == 2, let first = decimal(bounds[0].utf8) else { return nil }
        let last = decimal(bounds[1].utf8)
        guard bounds[1].isEmpty || last.map({ $0 >= first }) ?? false else { return nil }
        (self.first, self.last, condition) = (first, last, request.fieldText("if-range"))
    }
}

/// A backup's metadata.
public struct BackupInfo: Sendable {
    /// The backup's ID.
    public let id: BackupID
    let bytes: Int
    let revision: Revision
    let time: WallTime
    /// The CRC-32C of the backup file; nil if the file has not been read to compute it.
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
        backup("listSnapshots", .get, "/snapshots", .read(.cluster)) { _ in .list }
            .parameter(.timeout, .longTimeout),
        backup("makeSnapshot", .post, "/snapshots", .admin(.cluster)) { _ in .create }
            .parameter(.timeout, .longTimeout)
            .errors(.storageFull),
        backup("getSnapshot", .get, "/snapshots/{id}", .admin(.cluster)) { request throws(Problem) in
            let name = try request.name("snapshot name")
            let id = BackupID(name)
            guard id != nil || name == "latest" else {
                throw Problem(
                    .snapshotNotFound, "the snapshot name must be latest, or an id from GET /snapshots")
            }
            return .fetch(id, BackupRange(request.http))
        }
        .parameter(.timeout, .longTimeout)
        .errors(.snapshotNotFound, .storageFull),
    ]
    .scope(.namespace)

    private static func backup(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ query: @escaping @Sendable (RequestContext) throws(Problem) -> BackupQuery
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, authorization, Parameter.freshness) {
            api, request throws(Problem) in
            let query = try query(request)
            // Only creating a backup or fetching `latest` needs a linearizable read. Existing backups are
            // immutable, so a stale read is enough for them.
            let isNew = query == .create || request.capture.elementsEqual("latest".utf8)
            var freshness = try api.freshness(
                request.parameters,
                defaultLevel: isNew ? .linearizable : .stale(maxLag: nil, orLinearizable: false))
            // Default to the maximum timeout, because writing a large backup takes a while.
            if request.parameters[.timeout] == nil { freshness.timeout = api.settings.limits.maximumTimeout }
            return .local(
                LocalPlan(
                    view: .backup(query), freshness: freshness, traits: request.traits, target: request.target
                ))
        }
    }
}

extension HTTPAPI {
    /// Renders the list of this node's backups.
    public func render(
        backups: [BackupInfo], traits: RequestTraits, context: ResponseContext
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
        created backup: BackupInfo, traits: RequestTraits, context: ResponseContext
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
        of backup: BackupInfo, _ range: BackupRange?, traits: RequestTraits, context: ResponseContext
    ) -> (response: HTTP.Response, bytes: Range<Int>) {
        let isWholeFile = range == nil || range?.condition.map { $0 != backup.tag } ?? false
        let first = isWholeFile ? 0 : Int(clamping: range?.first ?? 0)
        let last = isWholeFile ? backup.bytes - 1 : min(backup.bytes - 1, Int(clamping: range?.last ?? .max))
        let end = last + 1
        guard first < end else {
            var response = HTTP.Response(status: 416)
            response.addField("Content-Range", "bytes */\(backup.bytes)")
            return (response, 0..<0)
        }
        var response = HTTP.Response(
            status: isWholeFile ? 200 : 206, contentType: "application/octet-stream", body: [])
        if !isWholeFile { response.addField("Content-Range", "bytes \(first)-\(end - 1)/\(backup.bytes)") }
        response.addField("Accept-Ranges", "bytes" as StaticString)
        response.addField("ETag", backup.tag)
        response.addField("Content-Location", "/snapshots/\(backup.id)")
        response.addField("Content-Disposition", "attachment; filename=\"\(backup.id).parley\"")
        response.addField("Cache-Control", "no-store" as StaticString)
        if let checksum = backup.checksum {
            // The checksum header is defined in RFC 9530.
            response.addField("Repr-Digest", "crc32c=:\(Self.base64(checksum)):")
        }
        addStandardHeaders(to: &response, revision: backup.revision, traits: traits, context: context)
        return (response, first..<end)
    }

    private static func base64(_ checksum: UInt32) -> String {
        Base64.text([24, 16, 8, 0].map { UInt8(truncatingIfNeeded: checksum >> $0) })
    }
}
