// The destination of scheduled backups: a directory or an S3 bucket.
import Store

/// A flat set of files that are written atomically. Subdirectories are ignored.
package protocol BackupDestination: AnyObject {
    /// Returns the names of the files.
    func list() throws -> [String]
    /// Begins to write a file.
    func create(_ name: String) throws -> any BackupUpload
    /// Deletes a file. A missing file is not an error.
    func remove(_ name: String) throws
    /// Deletes the leftovers of interrupted writes of the selected files, on a best-effort basis.
    func removeUnfinished(where isSelected: (String) -> Bool)
    /// Removes other users' access to backups that earlier releases left readable.
    func restrictPermissions()
    /// The free space in bytes; nil if there is no known limit.
    var freeBytes: Int? { get }
    /// The bytes that deleting a file would add to ``freeBytes``.
    func size(of name: String) -> Int
}

/// A file that is being written. If it is released before ``finish()`` has succeeded, nothing of it is left.
package protocol BackupUpload: AnyObject {
    /// Announces the approximate size of the file, before its first chunk.
    func expect(bytes: Int)
    func append(_ chunk: [UInt8]) throws
    /// Makes the file durable and visible.
    func finish() throws
}

extension BackupUpload {
    /// Does nothing by default, because only a bucket needs the size, to choose that of the parts.
    package func expect(bytes: Int) {}
}

private let chunkBytes: Int = 512 << 10

/// Verifies a snapshot while copying it, so that a damaged one never replaces a valid backup.
package struct SnapshotUpload {
    private let upload: any BackupUpload
    private var inspector: CheckpointInspector = CheckpointInspector()

    package init(_ name: String, in destination: any BackupDestination) throws {
        upload = try destination.create(name)
    }

    /// Copies the next chunk and returns its size, or completes the file and returns nil.
    package mutating func advance(from source: any SnapshotSource) throws -> Int? {
        if inspector.count == 0 { upload.expect(bytes: source.bytes) }
        let chunk: [UInt8] = try source.read(at: inspector.count, count: chunkBytes)
        guard !chunk.isEmpty else {
            try inspector.finish()
            try upload.finish()
            return nil
        }
        try inspector.receive(chunk)
        try upload.append(chunk)
        return chunk.count
    }
}

extension BackupDestination {
    /// Does nothing by default, because only a directory has file permissions.
    package func restrictPermissions() {}

    /// Writes the chunks that `next` returns until it returns nil.
    package func write(_ name: String, from next: () throws -> [UInt8]?) throws {
        let upload: any BackupUpload = try create(name)
        while let chunk = try next() { try upload.append(chunk) }
        try upload.finish()
    }

    package func write(_ name: String, bytes: [UInt8]) throws {
        let upload: any BackupUpload = try create(name)
        upload.expect(bytes: bytes.count)
        for start in stride(from: 0, to: bytes.count, by: chunkBytes) {
            try upload.append(Array(bytes[start...].prefix(chunkBytes)))
        }
        try upload.finish()
    }

    package func write(_ name: String, copying source: any SnapshotSource) throws {
        var upload: SnapshotUpload = try SnapshotUpload(name, in: self)
        while try upload.advance(from: source) != nil {}
    }
}

/// An error in writing or reading a backup.
package struct BackupError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
