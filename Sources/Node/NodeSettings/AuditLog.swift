/// The path and rotation settings of a node's audit log.
public struct AuditLog: Sendable {
    /// The path of the file.
    public let path: String
    /// The size in bytes at which the file is rotated.
    public let maxBytes: Int
    /// The number of rotated files to keep. The suffix `.1` marks the newest.
    public let maxRotatedFiles: Int

    /// The descriptor of the standard stream that the path names, if any. A stream is not rotated.
    public var stream: Int32? { ["-": 1, "/dev/stdout": 1, "/dev/stderr": 2][path] }

    /// Creates the settings for an audit log at `path`.
    public init(path: String, maxBytes: Int = 64 << 20, maxRotatedFiles: Int = 4) {
        (self.path, self.maxBytes, self.maxRotatedFiles) = (path, maxBytes, maxRotatedFiles)
    }
}
