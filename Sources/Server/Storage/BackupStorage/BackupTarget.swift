/// Where backups go: a directory or a bucket. Each worker opens its own ``BackupDestination`` from it.
package struct BackupTarget: Sendable {
    private static let schemes: [String] = ["s3:", "http:", "https:"]

    /// The directory or URL, as the operator gave it.
    package private(set) var text: String
    /// The S3 bucket's settings; nil for a directory.
    private var bucket: S3BucketSettings?
    /// The directory that contains the target, if that is a namespace's subdirectory.
    private var parent: String?
    private var failure: BackupError?

    /// Parses a path, or a bucket URL, for which the `AWS_…` variables are read.
    package init(_ text: String, variables: VariableLookup) throws(BackupError) {
        self.text = text
        if Self.isURL(text) { bucket = try S3BucketSettings(text, variables: variables) }
    }

    /// A target whose every use fails for this reason.
    package init(unusable text: String, because reason: BackupError) {
        self.text = text
        failure = reason
    }

    /// Includes mistyped URLs such as `s3:/bucket`, whose backups would otherwise stay on the local disk.
    package static func isURL(_ text: String) -> Bool {
        text.firstRange(of: "://") != nil || schemes.contains(where: text.lowercased().hasPrefix)
    }

    package var isBucket: Bool { bucket != nil }

    package func subdirectory(_ name: String) -> BackupTarget {
        var target: BackupTarget = self
        target.parent = text
        target.text += text.hasSuffix("/") ? name : "/\(name)"
        target.bucket = bucket.map { S3BucketSettings($0, subdirectory: name) }
        return target
    }

    package func openForReading() -> any BackupFileSource {
        if let failure { return UnusableSource(failure) }
        if let bucket { return S3Bucket(bucket) }
        return DirectorySource(text)
    }

    /// Creates the directory if it is missing.
    package func open() throws -> any BackupDestination {
        if let failure { throw failure }
        if let bucket { return S3Bucket(bucket) }
        // A namespace may be backed up before the root replica has created the parent.
        if let parent { _ = try BackupDirectory(parent) }
        return try BackupDirectory(text)
    }
}

private final class UnusableSource: BackupFileSource {
    private let failure: BackupError

    init(_ failure: BackupError) { self.failure = failure }

    func listing(of _: String, prefix _: String, after _: String?) throws -> BackupListing? { throw failure }
    func read(_: String, at _: Int, count _: Int) throws -> [UInt8]? { throw failure }
}
