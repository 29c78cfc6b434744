// Parses the bucket URLs of --backup-to.
import HTTP
import Primitives
import Text

/// Looks up an environment variable; nil if it is unset or empty.
package typealias VariableLookup = (String) -> String?

/// A key prefix in a bucket, and the region that requests are signed for.
struct S3Location: Equatable, Sendable {
    /// One way to split the URL into a bucket and a prefix.
    struct Address: Equatable, Sendable {
        /// The URL to which listings are sent.
        let bucketURL: String
        /// The key prefix. It ends with a slash, or is empty.
        let prefix: String
    }

    private(set) var address: Address
    /// The other way to split the URL, if it is unclear whether the bucket name is in the host or in the
    /// path. Object URLs are the same either way, but listing URLs differ.
    private(set) var alternative: Address?
    let region: String

    /// Parses `s3://bucket/prefix`, `https://host/bucket/prefix` or `https://bucket.host/prefix`.
    init(_ text: String, variables: VariableLookup) throws(BackupError) {
        let url = try BucketURL(text)
        let configured = variables("AWS_REGION") ?? variables("AWS_DEFAULT_REGION") ?? "us-east-1"
        guard percentEncoded(configured) == configured else {
            throw BackupError("\"\(configured)\" is not a region: check AWS_REGION")
        }
        let endpoint = variables("AWS_ENDPOINT_URL_S3") ?? variables("AWS_ENDPOINT_URL")
        guard url.scheme != "s3" else {
            guard percentEncoded(url.host) == url.host else { throw BucketURL.malformed }
            region = configured
            address = Address(
                bucketURL: try Self.url(ofBucket: url.host, in: configured, at: endpoint),
                prefix: Self.prefix(url.path[...]))
            return
        }
        let virtual = Address(bucketURL: "\(url.origin)/", prefix: Self.prefix(url.path[...]))
        let pathStyle = url.path.first.map {
            Address(bucketURL: "\(url.origin)/\($0)", prefix: Self.prefix(url.path.dropFirst()))
        }
        let labels = url.host.prefix { $0 != ":" }.split(separator: ".")
        let service = labels.lastIndex { $0 == "s3" || $0.hasPrefix("s3-") }
        let isAmazon = labels.suffix(3).contains("amazonaws")
        region = service.flatMap { isAmazon ? Self.region(in: labels[$0...]) : nil } ?? configured
        let isBelowEndpoint = endpoint.flatMap { try? BucketURL($0) }.map {
            url.host.hasSuffix(".\($0.host)")
        }
        let isVirtual =
            (service ?? 0) > 0 || isBelowEndpoint == true || labels.count > 1 && labels.last == "localhost"
        if let pathStyle {
            (address, alternative) = isVirtual ? (virtual, pathStyle) : (pathStyle, virtual)
        } else {
            guard service != 0 else { throw BucketURL.malformed }
            address = virtual
        }
    }

    /// Returns the location of a subdirectory, whose name must need no percent-encoding.
    func appending(_ subdirectory: String) -> S3Location {
        func extended(_ address: Address) -> Address {
            Address(bucketURL: address.bucketURL, prefix: "\(address.prefix)\(subdirectory)/")
        }
        var location = self
        (location.address, location.alternative) = (extended(address), alternative.map(extended))
        return location
    }

    /// The URL of a file under the prefix.
    func url(of name: String) -> String {
        let bucket = address.bucketURL
        return "\(bucket)\(bucket.hasSuffix("/") ? "" : "/")\(address.prefix)\(name)"
    }

    private static func url(
        ofBucket bucket: String, in region: String, at endpoint: String?
    ) throws(BackupError) -> String {
        if let endpoint {
            guard let url = try? BucketURL(endpoint), url.scheme != "s3" else {
                throw BackupError("AWS_ENDPOINT_URL must be of the form https://host or http://host:port")
            }
            return "\(url.origin)/\(prefix(url.path[...]))\(bucket)"
        }
        let host = "s3.\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
        // Amazon's wildcard certificates do not cover bucket names with dots.
        return bucket.contains(".") ? "https://\(host)/\(bucket)" : "https://\(bucket).\(host)/"
    }

    private static func prefix(_ path: ArraySlice<String>) -> String { path.map { "\($0)/" }.joined() }

    /// The region in `s3.eu-west-1.amazonaws.com`, `s3.dualstack.eu-west-1.…` or `s3-eu-west-1.…`.
    private static func region(in labels: ArraySlice<Substring>) -> String? {
        labels.map { $0.hasPrefix("s3-") ? $0.dropFirst(3) : $0 }
            .first { $0.split(separator: "-").count >= 3 && $0.last?.isNumber == true }.map(String.init)
    }
}

private struct BucketURL {
    static let malformed = BackupError(
        "a bucket URL must be https://host/bucket/prefix, https://bucket.host/prefix or "
            + "s3://bucket/prefix, in letters, digits and .-_~")

    let scheme, host: String
    let path: [String]

    var origin: String { "\(scheme)://\(host)" }

    init(_ text: String) throws(BackupError) {
        guard let url = URLParts(text), ["http", "https", "s3"].contains(url.scheme.lowercased()),
            !text.contains(where: { "?# ".contains($0) })
        else { throw Self.malformed }
        (scheme, host) = (url.scheme.lowercased(), url.authority)
        path = url.path.split(separator: "/").map(String.init)
        // Reject characters that need percent-encoding, because paths are sent and signed as they are.
        guard path.allSatisfy({ percentEncoded($0) == $0 && $0 != "." && $0 != ".." }) else {
            throw Self.malformed
        }
    }
}

func percentEncoded(_ text: String) -> String {
    var bytes: [UInt8] = []
    PercentEncoding.encode(text.utf8, into: &bytes)
    return String(decoding: bytes, as: UTF8.self)
}
