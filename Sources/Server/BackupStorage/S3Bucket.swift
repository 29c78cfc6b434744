// Backups in Amazon S3 or an S3-compatible store.
import Synchronization

/// Settings and state shared by all threads that write to one bucket.
final class S3BucketSettings: Sendable {
    let location: S3Location
    let credentials: S3CredentialSource
    let caBundle: String?
    /// Failed multipart uploads that could not be aborted yet. They are remembered here, because the
    /// credentials may not permit listing unfinished uploads.
    fileprivate let abandoned = Mutex<[S3Bucket.Upload]>([])

    init(_ url: String, variables: VariableLookup) throws(BackupError) {
        location = try S3Location(url, variables: variables)
        credentials = try S3CredentialSource(variables: variables)
        caBundle = variables("AWS_CA_BUNDLE")
    }

    init(_ parent: S3BucketSettings, subdirectory: String) {
        location = parent.location.appending(subdirectory)
        (credentials, caBundle) = (parent.credentials, parent.caBundle)
    }
}

/// A key prefix in a bucket. A small file takes one request; a larger one is streamed as a multipart upload.
final class S3Bucket: BackupDestination, BackupFileSource {
    fileprivate struct Upload: Sendable {
        let name, id: String
    }

    /// The minimum size of every part except the last.
    private static let partSize = 5 << 20
    private static let maxAbandoned = 64
    private static let maxPages = 100_000

    private let settings: S3BucketSettings
    private let client: S3Client
    /// The bucket URL and key prefix with which a listing has succeeded; nil until then.
    private var address: S3Location.Address?

    init(_ settings: S3BucketSettings) {
        self.settings = settings
        client = S3Client(
            credentials: settings.credentials, region: settings.location.region,
            caBundle: settings.caBundle)
    }

    var freeBytes: Int? { nil }
    func size(of name: String) -> Int { 0 }

    // MARK: Listing

    func list() throws -> [String] { try list("", NameFilter()).files.keys.sorted() }

    func listing(of directory: String, prefix: String, after: String?) throws -> BackupListing? {
        try list(directory.isEmpty ? "" : "\(directory)/", NameFilter(prefix: prefix, after: after))
    }

    private func list(_ start: String, _ filter: NameFilter) throws(S3Error) -> BackupListing {
        let first = address ?? settings.location.address
        do throws(S3Error) {
            return try list(start, filter, at: first)
        } catch {
            // The bucket name may be in the host name rather than the path. Such an endpoint takes a
            // path-style listing for an object request, and may deny it.
            let mayBeOtherStyle =
                first.bucketURL.hasSuffix("/")
                ? (300..<500).contains(error.status)
                : error.code == "NoSuchKey" || error.code == "AccessDenied"
            guard address == nil, mayBeOtherStyle, let other = settings.location.alternative,
                let listing = try? list(start, filter, at: other)
            else { throw error }
            return listing
        }
    }

    private func list(_ start: String, _ filter: NameFilter, at address: S3Location.Address) throws(S3Error)
        -> BackupListing
    {
        var request = S3Client.Request(
            action: "ListObjectsV2", method: "GET", url: address.bucketURL,
            query: ["delimiter": "/", "list-type": "2", "prefix": address.prefix + start + filter.prefix])
        let directory: String = address.prefix + start
        request.query["start-after"] = filter.after.map { directory + $0 }
        var listing: BackupListing = BackupListing()
        try forEachPage(of: &request, markers: ["NextContinuationToken": "continuation-token"]) { page in
            let sizes: [Int] = page.values("Size").map { Int($0) ?? 0 }
            // Some stores list nested keys despite the delimiter, rather than their common prefixes.
            let keys: [String] = page.values("Key") + page.values("Prefix").filter { $0.hasSuffix("/") }
            for (index, key) in keys.enumerated() where key.hasPrefix(directory) {
                let name: Substring = key.dropFirst(directory.count)
                if let slash = name.firstIndex(of: "/") {
                    let child: String = String(name[..<slash])
                    if filter.includes(child) { listing.directories.insert(child) }
                } else if !name.isEmpty, filter.includes(String(name)) {
                    listing.files[String(name)] = index < sizes.count ? sizes[index] : 0
                }
            }
        }
        self.address = address
        return listing
    }

    /// Calls `body` for each page of a listing. `markers` maps each XML element that points to the next page
    /// to the query parameter that requests it.
    private func forEachPage(
        of request: inout S3Client.Request, markers: [String: String], _ body: (S3Document) -> Void
    ) throws(S3Error) {
        for _ in 0..<Self.maxPages {
            let page = try client.send(request).document
            guard !page.has("ListAllMyBucketsResult") else {
                throw S3Error(status: 404, description: "the URL names no bucket (\(request.action))")
            }
            body(page)
            let previous = request.query
            for (element, parameter) in markers { request.query[parameter] = page.value(element) }
            let hasMarker = markers.values.contains { request.query[$0] != nil }
            guard page.value("IsTruncated").map({ $0 == "true" }) ?? hasMarker else { return }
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
        var request: S3Client.Request = request("GetObject", "GET", path)
        request.range = offset..<(offset + count)
        do throws(S3Error) {
            return try client.send(request).body
        } catch {
            if error.status == 416 { return [] }
            guard error.status == 404 else { throw error }
            return nil
        }
    }

    // MARK: Deleting

    func remove(_ name: String) throws {
        do throws(S3Error) {
            try client.send(request("DeleteObject", "DELETE", name))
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
            query: ["delimiter": "/", "prefix": address.prefix, "uploads": ""], attempts: 2)
        var listed: [Upload] = []
        // Listing unfinished uploads needs a permission that many bucket policies lack. Backups work without
        // it, so errors are ignored.
        let markers = ["NextKeyMarker": "key-marker", "NextUploadIdMarker": "upload-id-marker"]
        try? forEachPage(of: &request, markers: markers) { page in
            for (key, id) in zip(page.values("Key"), page.values("UploadId")) {
                if let name = Self.name(of: key, at: address) { listed.append(Upload(name: name, id: id)) }
            }
        }
        for upload in listed where isSelected(upload.name) {
            if !ObjectUpload.running.withLock({ $0.contains(upload.name) }) { abort(upload) }
        }
    }

    private func abort(_ upload: Upload) {
        var request = request("AbortMultipartUpload", "DELETE", upload.name, ["uploadId": upload.id])
        request.attempts = 2
        do throws(S3Error) {
            try client.send(request)
        } catch {
            guard error.status != 404 else { return }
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

        func append(_ chunk: [UInt8]) throws {
            part += chunk
            // S3 allows at most 10,000 parts per file, so the part size grows after every 1,000 parts.
            if part.count >= S3Bucket.partSize * (1 + etags.count / 1_000) { try sendPart() }
        }

        func finish() throws {
            guard let upload = multipart else {
                try bucket.client.send(bucket.request("PutObject", "PUT", name, body: part))
                return
            }
            if !part.isEmpty { try sendPart() }
            try bucket.complete(upload, etags: etags)
            multipart = nil
        }

        private func sendPart() throws {
            let upload: Upload = try multipart ?? bucket.beginMultipart(name)
            multipart = upload
            let query: [String: String] = ["partNumber": "\(etags.count + 1)", "uploadId": upload.id]
            let request: S3Client.Request = bucket.request("UploadPart", "PUT", name, query, body: part)
            etags.append(try bucket.client.send(request).etag ?? "")
            part = []
        }
    }

    func create(_ name: String) -> any BackupUpload { ObjectUpload(name, in: self) }

    private func beginMultipart(_ name: String) throws -> Upload {
        let created = try client.send(
            request("CreateMultipartUpload", "POST", name, ["uploads": ""], body: []))
        guard let id = created.document.value("UploadId") else {
            throw BackupError("the S3 server returned no upload id (CreateMultipartUpload)")
        }
        return Upload(name: name, id: id)
    }

    private func complete(_ upload: Upload, etags: [String]) throws {
        let parts = etags.enumerated().map { offset, tag in
            "<Part><PartNumber>\(offset + 1)</PartNumber><ETag>\(S3Document.escaped(tag))</ETag></Part>"
        }
        let body = Array("<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>".utf8)
        var failure: S3Error
        do throws(S3Error) {
            let document = try client.send(
                request("CompleteMultipartUpload", "POST", upload.name, ["uploadId": upload.id], body: body)
            ).document
            if document.has("CompleteMultipartUploadResult") { return }
            failure = S3Error(
                description: "the S3 server did not confirm the upload (CompleteMultipartUpload)")
        } catch { failure = error }
        // The upload may have completed even though its response was lost, so check whether the file exists.
        guard (try? list("", NameFilter(prefix: upload.name)))?.files[upload.name] != nil else {
            throw failure
        }
    }

    private func request(
        _ action: String, _ method: String, _ name: String, _ query: [String: String] = [:],
        body: [UInt8]? = nil
    ) -> S3Client.Request {
        S3Client.Request(
            action: action, method: method, url: settings.location.url(of: name), query: query, body: body)
    }
}
