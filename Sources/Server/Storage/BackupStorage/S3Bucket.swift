// Backups in Amazon S3 or an S3-compatible store.
import Platform
import Primitives
import Synchronization

/// Settings and state shared by all threads that use one key prefix.
final class S3BucketSettings: Sendable {
    /// The state that a prefix shares with its subdirectories.
    fileprivate final class Shared: Sendable {
        /// Whether a listing has succeeded with the location's alternative address; nil until one has.
        let usesAlternative: Mutex<Bool?> = Mutex(nil)
        let failedObjects: Mutex<S3FailedObjects> = Mutex(S3FailedObjects())
    }

    let location: S3Location
    fileprivate let client: S3Client
    fileprivate let shared: Shared
    /// Failed multipart uploads that could not be aborted yet. They are remembered here, because the
    /// credentials may not permit listing unfinished uploads.
    fileprivate let abandoned = Mutex<[S3Bucket.Upload]>([])

    init(_ url: String, variables: VariableLookup) throws(BackupError) {
        location = try S3Location(url, variables: variables)
        client = S3Client(
            credentials: try S3CredentialSource(region: location.region, variables: variables),
            region: location.region,
            transport: S3Transport(
                caBundle: variables("AWS_CA_BUNDLE"),
                proxy: S3Proxy(for: location.address.bucketURL, variables: variables)))
        shared = Shared()
    }

    init(_ parent: S3BucketSettings, subdirectory: String) {
        location = parent.location.appending(subdirectory)
        (client, shared) = (parent.client, parent.shared)
    }
}

/// A key prefix in a bucket. A small file takes one request; a larger one is streamed as a multipart upload.
final class S3Bucket: BackupDestination, BackupFileSource {
    fileprivate struct Upload: Sendable {
        let name, id: String
    }

    private static let maxAbandoned = 64
    private static let maxPages = 100_000

    private let settings: S3BucketSettings
    private var client: S3Client { settings.client }

    /// The bucket URL and key prefix with which a listing has succeeded; nil until then.
    private var address: S3Location.Address? {
        settings.shared.usesAlternative.withLock { $0 }.flatMap {
            $0 ? settings.location.alternative : settings.location.address
        }
    }

    init(_ settings: S3BucketSettings) { self.settings = settings }

    var freeBytes: Int? { nil }
    func size(of name: String) -> Int { 0 }

    // MARK: Listing

    func list() throws -> [String] { try list("", NameFilter()).files.keys.sorted() }

    func listing(of directory: String, prefix: String, after: String?) throws -> BackupListing? {
        try list(directory.isEmpty ? "" : "\(directory)/", NameFilter(prefix: prefix, after: after))
    }

    private func list(_ start: String, _ filter: NameFilter) throws(S3Error) -> BackupListing {
        let known: S3Location.Address? = address
        let first: S3Location.Address = known ?? settings.location.address
        do throws(S3Error) {
            return try list(start, filter, at: first)
        } catch {
            // The bucket name may be in the host name rather than the path. Such an endpoint takes a
            // path-style listing for an object request, and may deny it.
            let mayBeOtherStyle =
                first.bucketURL.hasSuffix("/")
                ? (300..<500).contains(error.status) && !error.isTransient
                : error.code == "NoSuchKey" || error.code == "AccessDenied"
            guard known == nil, mayBeOtherStyle, let other = settings.location.alternative,
                let listing = try? list(start, filter, at: other)
            else { throw error }
            return listing
        }
    }

    private func listRequest(prefix: String, at address: S3Location.Address) -> S3Client.Request {
        S3Client.Request(
            action: "ListObjectsV2", method: "GET", url: address.bucketURL, expectation: .listing,
            query: ["delimiter": "/", "list-type": "2", "prefix": address.prefix + prefix])
    }

    private func list(_ start: String, _ filter: NameFilter, at address: S3Location.Address) throws(S3Error)
        -> BackupListing
    {
        var request: S3Client.Request = listRequest(prefix: start + filter.prefix, at: address)
        let directory: String = address.prefix + start
        request.query["start-after"] = filter.after.map { directory + $0 }
        var listing: BackupListing = BackupListing()
        func add(_ key: String, size: Int?) {
            guard key.hasPrefix(directory) else { return }
            let rest: Substring = key.dropFirst(directory.count)
            let name: String = String(rest.prefix { $0 != "/" })
            guard !name.isEmpty, filter.includes(name) else { return }
            // Some stores list nested keys despite the delimiter, rather than their common prefixes.
            if name.utf8.count < rest.utf8.count {
                listing.directories.insert(name)
            } else {
                listing.files[name] = max(size ?? BackupListing.unknownSize, BackupListing.unknownSize)
            }
        }
        try forEachPage(of: &request, markers: ["NextContinuationToken": "continuation-token"]) { page in
            for object in page.elements("Contents") {
                add(object.value("Key") ?? "", size: object.value("Size").flatMap { Int($0) })
            }
            for prefix in page.elements("CommonPrefixes").flatMap({ $0.elements("Prefix") })
            where prefix.text.hasSuffix("/") {
                add(prefix.text, size: nil)
            }
        }
        let isAlternative: Bool = address != settings.location.address
        settings.shared.usesAlternative.withLock { $0 = isAlternative }
        return listing
    }

    /// Calls `body` for each page of a listing. `markers` maps each XML element that points to the next page
    /// to the query parameter that requests it.
    private func forEachPage(
        of request: inout S3Client.Request, markers: [String: String], _ body: (S3Document) -> Void
    ) throws(S3Error) {
        for _ in 0..<Self.maxPages {
            let page = try client.send(request).document
            body(page)
            let previous = request.query
            for (element, parameter) in markers { request.query[parameter] = page.value(element) }
            let hasMarker = markers.values.contains { request.query[$0] != nil }
            guard page.value("IsTruncated").map({ $0 != "false" }) ?? hasMarker else { return }
            guard hasMarker, request.query != previous else { break }
        }
        throw S3Error(
            description: "the S3 server keeps returning further pages of the listing (\(request.action))")
    }

    /// Returns nil for keys outside the prefix or nested below it, which some stores list despite the
    /// delimiter.
    private static func name(of key: String, at address: S3Location.Address) -> String? {
        let name = key.dropFirst(address.prefix.count)
        return key.hasPrefix(address.prefix) && !name.contains("/") ? String(name) : nil
    }

    // MARK: Reading

    func read(_ path: String, at offset: Int, count: Int) throws -> [UInt8]? {
        var bytes: [UInt8] = []
        while bytes.count < count {
            guard let part = try download(path, (offset + bytes.count)..<(offset + count)) else { return nil }
            if bytes.isEmpty { bytes = part.bytes } else { bytes += part.bytes }
            guard part.hasMore else { break }
        }
        return bytes
    }

    private func download(_ path: String, _ range: Range<Int>) throws(S3Error) -> S3Response? {
        var request: S3Client.Request = request("GetObject", "GET", path, expecting: .range(range))
        let (url, now): (String, Instant) = (request.url, Clock.now())
        let known: S3FailedObjects.Failure? = settings.shared.failedObjects.withLock {
            $0.failure(of: url, at: now)
        }
        if let known, known.error.isTimeout { throw known.error }
        if known != nil { request.attempts = 1 }
        do throws(S3Error) {
            let response: S3Response = try client.send(request)
            settings.shared.failedObjects.withLock { $0.recordSuccess(of: url, range: range) }
            return response
        } catch {
            if error.status == 404, error.code == "NoSuchKey" { return nil }
            var failure: S3Error = error
            failure.affectsOneObject = true
            // An archived object, or one with its own permissions or KMS key, fails at once.
            let isRefused: Bool =
                ["InvalidObjectState", "AccessDenied"].contains(error.code) || error.code.hasPrefix("KMS.")
            guard !isRefused, known == nil else { throw failure }
            var probe: S3Client.Request = listRequest(prefix: path, at: address ?? settings.location.address)
            probe.attempts = 2
            guard (try? client.send(probe)) != nil else { throw error }
            let entry: S3FailedObjects.Failure = .init(error: failure, range: range, time: Clock.now())
            throw settings.shared.failedObjects.withLock { $0.record(entry, of: url) } ? failure : error
        }
    }

    // MARK: Deleting

    func remove(_ name: String) throws {
        do throws(S3Error) {
            try client.send(request("DeleteObject", "DELETE", name, expecting: .noContent))
        } catch {
            guard error.code == "NoSuchKey" else { throw error }
        }
    }

    func removeUnfinished(where isSelected: (String) -> Bool) {
        let known = settings.abandoned.withLock { uploads in
            defer { uploads = [] }
            return uploads
        }
        known.forEach(abort)
        guard let address else { return }
        var request = S3Client.Request(
            action: "ListMultipartUploads", method: "GET", url: address.bucketURL,
            expectation: .document("ListMultipartUploadsResult"),
            query: ["delimiter": "/", "prefix": address.prefix, "uploads": ""], attempts: 2)
        var listed: [Upload] = []
        // Listing unfinished uploads needs a permission that many bucket policies lack. Backups work without
        // it, so errors are ignored.
        let markers = ["NextKeyMarker": "key-marker", "NextUploadIdMarker": "upload-id-marker"]
        try? forEachPage(of: &request, markers: markers) { page in
            for upload in page.elements("Upload") {
                guard let key = upload.value("Key"), let id = upload.value("UploadId") else { continue }
                if let name = Self.name(of: key, at: address) { listed.append(Upload(name: name, id: id)) }
            }
        }
        for upload in listed where isSelected(upload.name) {
            if !ObjectUpload.running.withLock({ $0.contains(upload.name) }) { abort(upload) }
        }
    }

    private func abort(_ upload: Upload) {
        var request = request(
            "AbortMultipartUpload", "DELETE", upload.name, ["uploadId": upload.id], expecting: .noContent)
        request.attempts = 2
        do throws(S3Error) {
            try client.send(request)
        } catch {
            guard error.status != 404 || error.code.isEmpty else { return }
            settings.abandoned.withLock {
                $0 = Array(($0.filter { $0.id != upload.id } + [upload]).suffix(Self.maxAbandoned))
            }
        }
    }

    // MARK: Writing

    private final class ObjectUpload: BackupUpload {
        /// The names that this process is uploading. A replica's last scheduled backup must not abort its
        /// final one.
        static let running: Mutex<[String]> = Mutex([])

        private let bucket: S3Bucket
        private let name: String
        private var part: [UInt8] = []
        private var partSize: Int = S3Bucket.partSize(forFileOf: nil)
        private var size: Int = 0
        private var etags: [String] = []
        /// The multipart upload, from its first part until it is complete.
        private var multipart: Upload?

        init(_ name: String, in bucket: S3Bucket) {
            self.name = name
            self.bucket = bucket
            Self.running.withLock { $0.append(name) }
        }

        deinit {
            if let multipart { bucket.abort(multipart) }
            Self.running.withLock { [name] names in
                if let index = names.firstIndex(of: name) { names.remove(at: index) }
            }
        }

        func expect(bytes: Int) {
            if etags.isEmpty { partSize = S3Bucket.partSize(forFileOf: bytes) }
        }

        func append(_ chunk: [UInt8]) throws {
            size += chunk.count
            var rest: ArraySlice<UInt8> = chunk[...]
            while !rest.isEmpty {
                if part.count >= partSize { try sendPart() }
                let piece: ArraySlice<UInt8> = rest.prefix(partSize - part.count)
                part += piece
                rest = rest.dropFirst(piece.count)
            }
        }

        func finish() throws {
            guard let upload = multipart else {
                try bucket.client.send(bucket.request("PutObject", "PUT", name, body: part, expecting: .etag))
                return
            }
            if !part.isEmpty { try sendPart() }
            try bucket.complete(upload, etags: etags, size: size)
            multipart = nil
        }

        private func sendPart() throws {
            let upload: Upload = try multipart ?? bucket.beginMultipart(name)
            multipart = upload
            let query: [String: String] = ["partNumber": "\(etags.count + 1)", "uploadId": upload.id]
            let request: S3Client.Request = bucket.request(
                "UploadPart", "PUT", name, query, body: part, expecting: .etag)
            etags.append(try bucket.client.send(request).etag)
            part = []
        }
    }

    /// Returns the size of all parts but the last, which Cloudflare R2 needs to be equal. S3 allows 10,000
    /// parts of at least 5 MiB; a tenth of them is left for what encryption adds.
    static func partSize(forFileOf bytes: Int?) -> Int {
        guard let bytes else { return 32 << 20 }
        return max(5, ((bytes / 9_000) >> 20) + 1) << 20
    }

    func create(_ name: String) -> any BackupUpload { ObjectUpload(name, in: self) }

    private func beginMultipart(_ name: String) throws -> Upload {
        let created = try client.send(
            request(
                "CreateMultipartUpload", "POST", name, ["uploads": ""], body: [],
                expecting: .document("InitiateMultipartUploadResult")))
        guard let id = created.document.value("UploadId") else {
            throw BackupError("the S3 server returned no upload id (CreateMultipartUpload)")
        }
        return Upload(name: name, id: id)
    }

    private func complete(_ upload: Upload, etags: [String], size: Int) throws {
        let parts = etags.enumerated().map { offset, tag in
            "<Part><PartNumber>\(offset + 1)</PartNumber><ETag>\(S3Document.escaped(tag))</ETag></Part>"
        }
        let body = Array("<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>".utf8)
        var request: S3Client.Request = request(
            "CompleteMultipartUpload", "POST", upload.name, ["uploadId": upload.id], body: body,
            expecting: .document("CompleteMultipartUploadResult"))
        // Some stores copy all parts before they send anything.
        request.stallTimeout = .seconds(10 + (size >> 24))
        do throws(S3Error) { try client.send(request) } catch {
            // The upload may have completed even though its response was lost, so check whether the file
            // exists.
            let listed: Int? = (try? list("", NameFilter(prefix: upload.name)))?.files[upload.name]
            guard listed == size || listed == BackupListing.unknownSize else { throw error }
        }
    }

    private func request(
        _ action: String, _ method: String, _ name: String, _ query: [String: String] = [:],
        body: [UInt8]? = nil, expecting expectation: S3Response.Expectation
    ) -> S3Client.Request {
        S3Client.Request(
            action: action, method: method, url: settings.location.url(of: name), expectation: expectation,
            query: query, body: body)
    }
}
