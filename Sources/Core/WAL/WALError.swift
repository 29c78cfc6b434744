public import Primitives

/// An error of the write-ahead log.
public enum WALError: Error, Sendable, Equatable {
    /// There was no space for a new segment. Nothing is lost: the appended data is still pending, and the
    /// call may be retried.
    case noSpace(DiskError)
    /// The disk failed. The log is unusable from now on, and the process should exit.
    case disk(DiskError)
    /// The log is unusable because of an earlier failure.
    case unusable
    /// The directory has no log.
    case absent(directory: String)
    /// The directory already has a log.
    case alreadyExists(directory: String)
    /// Data that had been durable is missing or changed.
    case corrupt(file: String, offset: Int, reason: String)
    /// The file belongs to another cluster, node or group.
    case foreign(file: String, reason: String)
    /// The file was written by another version of this program.
    case unsupportedVersion(file: String, version: UInt32)
    /// The entries before `first` are no longer in the log.
    case compacted(first: LogIndex)
}

extension WALError: CustomStringConvertible {
    /// One sentence for the operator.
    public var description: String {
        switch self {
        case .noSpace(let error): "no disk space for the log: \(error)"
        case .disk(let error): "the log's disk failed: \(error)"
        case .unusable: "the log is unusable because of an earlier disk failure"
        case .absent(let directory): "the log is missing from \(directory)"
        case .alreadyExists(let directory): "there is a log in \(directory) already"
        case .corrupt(let file, let offset, let reason): "\(file) is damaged at offset \(offset): \(reason)"
        case .foreign(let file, let reason): "\(file) belongs to another node: \(reason)"
        case .unsupportedVersion(let file, let version):
            "\(file) has format version \(version), which this release does not support"
        case .compacted(let first): "the requested entries were compacted; the log begins at index \(first)"
        }
    }
}
