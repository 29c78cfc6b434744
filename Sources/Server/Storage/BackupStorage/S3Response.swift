// Decides whether a response is the store's complete answer, rather than a cut one or a proxy's page.
import Curl
import Primitives

/// A response that has passed the checks of its request.
struct S3Response {
    /// What a successful response must be.
    enum Expectation {
        /// An XML document with this root element.
        case document(String)
        /// A page of ListObjectsV2.
        case listing
        /// These bytes of an object.
        case range(Range<Int>)
        /// The confirmation of an upload.
        case etag
        case noContent
    }

    private(set) var document: S3Document = S3Document(name: "", text: "", children: [])
    private(set) var etag: String = ""
    private(set) var bytes: [UInt8] = []
    /// Whether the object is known to continue after ``bytes``.
    private(set) var hasMore: Bool = false

    init(_ response: CurlResponse, expecting expectation: Expectation) throws(S3Error) {
        if case .range(let range) = expectation, [200, 206, 416].contains(response.status) {
            try readRange(range, from: response)
            return
        }
        let isBlank: Bool = response.body.allSatisfy(\.isXMLWhitespace)
        let parsed: S3Document? = isBlank ? nil : S3Document(parsing: response.body)
        guard (200..<300).contains(response.status), parsed?.name != "Error" else {
            throw S3Error(response, parsed)
        }
        switch expectation {
        case .document(let root): document = try Self.require(root, in: parsed)
        case .listing:
            guard parsed?.name != "ListAllMyBucketsResult" else {
                throw S3Error(status: 404, code: "NoSuchBucket", description: "the URL names no bucket")
            }
            document = try Self.require("ListBucketResult", in: parsed)
            guard Self.isComplete(page: document) else { throw .invalid("the listing is incomplete") }
        case .etag:
            etag = response.field("etag") ?? ""
            guard isBlank, !etag.isEmpty else { throw .invalid("the response does not confirm the upload") }
        case .noContent:
            guard isBlank else { throw .invalid("the response is not from an S3 server") }
        case .range: throw .invalid("the response has the status \(response.status), and no data")
        }
    }

    private static func require(_ root: String, in document: S3Document?) throws(S3Error) -> S3Document {
        guard let document else { throw .invalid("the response is cut, or is not XML") }
        guard document.name == root else { throw .invalid("the response is no \(root)") }
        return document
    }

    private static func isComplete(page: S3Document) -> Bool {
        let objects: [S3Document] = page.elements("Contents")
        let prefixes: [S3Document] = page.elements("CommonPrefixes").flatMap { $0.elements("Prefix") }
        let count: Int = objects.count + prefixes.count
        guard objects.allSatisfy({ $0.value("Key") != nil }),
            page.value("KeyCount").flatMap({ Int($0) }) ?? 0 <= count
        else { return false }
        if page.value("NextContinuationToken") != nil { return true }
        guard let isTruncated = page.element("IsTruncated") else {
            return count < page.value("MaxKeys").flatMap { Int($0) } ?? 1_000
        }
        return isTruncated.text == "false"
    }

    private mutating func readRange(_ range: Range<Int>, from response: CurlResponse) throws(S3Error) {
        // Such as "bytes 0-99/1234", or "bytes */1234" with 416.
        let field: String? = response.field("content-range")
        let size: Int? = field?.split(separator: "/").last.flatMap { Int($0) }
        let body: [UInt8] = response.body
        if response.status == 416 {
            guard size ?? 0 <= range.lowerBound else { throw .invalid("an existing range was refused") }
        } else if response.status == 206, let field {
            if body.isEmpty, size == range.lowerBound { return }
            let bounds: [Int] = field.prefix { $0 != "/" }.split { !$0.isNumber }.compactMap { Int($0) }
            let end: Int = range.lowerBound + body.count
            guard !body.isEmpty, bounds == [range.lowerBound, end - 1] else {
                throw .invalid("the response lacks the requested range")
            }
            bytes = body.count > range.count ? Array(body.prefix(range.count)) : body
            hasMore = end < size ?? .max
        } else {
            guard response.field("content-length") ?? response.field("transfer-encoding") != nil else {
                throw .invalid("the response has no length, so it may be cut")
            }
            // A server may ignore the range, and send the whole object. No backup file begins with markup.
            let isWhole: Bool = response.status == 200
            if isWhole, body.first(where: { !$0.isXMLWhitespace }) == UInt8(ascii: "<") {
                if let error = S3Document(parsing: body), error.name == "Error" {
                    throw S3Error(response, error)
                }
                throw .invalid("the response is a page, and not the object")
            }
            guard isWhole ? response.field("etag") != nil : !body.isEmpty else {
                throw .invalid("the response is not the object")
            }
            bytes = Array(body.dropFirst(isWhole ? range.lowerBound : 0).prefix(range.count))
        }
    }
}

/// A request that the store rejected or did not answer.
package struct S3Error: Error, CustomStringConvertible {
    /// The HTTP status; 0 without a response, and 200 for one that is incomplete or not the store's.
    package var status: Int = 0
    /// The store's error code, such as `AccessDenied`.
    package var code: String = ""
    package var description: String
    var retryAfter: Instant.TimeAmount?
    var isTimeout: Bool = false
    /// The bucket's region, if the store has named it.
    var region: String?
    /// Whether the bucket works, and has only failed to deliver this object.
    package var affectsOneObject: Bool = false

    /// Whether the S3 server is throttling or has failed, so that a retry may succeed. S3 can report such an
    /// error in the body of a 200 response.
    package var isTransient: Bool {
        [200, 408, 429].contains(status) || status >= 500 && status != 501
            || ["RequestTimeout", "SlowDown", "BadDigest", "OperationAborted"].contains(code)
    }

    var isThrottling: Bool { status == 429 || status == 503 }

    /// Whether new temporary credentials may be accepted.
    var rejectsToken: Bool {
        ["ExpiredToken", "TokenRefreshRequired", "InvalidToken", "InvalidTokenId", "InvalidAccessKeyId"]
            .contains(code)
    }
}

extension S3Error {
    fileprivate static func invalid(_ reason: String) -> S3Error { S3Error(status: 200, description: reason) }

    fileprivate init(_ response: CurlResponse, _ document: S3Document?) {
        let error: S3Document? = document?.name == "Error" ? document : nil
        let parts: [String?] = ["\(response.status)", error?.value("Code"), error?.value("Message")]
        self.init(
            status: response.status, code: error?.value("Code") ?? "",
            description: parts.compactMap(\.self).joined(separator: " "),
            retryAfter: response.field("retry-after").flatMap { UInt16($0) }.map { .seconds(Int($0)) },
            region: response.field("x-amz-bucket-region") ?? error?.value("Region"))
    }
}
