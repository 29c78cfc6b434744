import Glibc
import Platform

/// The contents of one directory of a backup location.
package struct BackupListing {
    /// The size of a file for which the store reports none. Such a file must not be taken for an empty one.
    package static let unknownSize: Int = -1

    /// The size of each file by its name, or ``unknownSize``.
    package var files: [String: Int] = [:]
    package var directories: Set<String> = []
}

/// Read access to a backup location. Paths are relative to it.
package protocol BackupFileSource: AnyObject {
    /// Lists a subdirectory, or the location itself if `directory` is empty. Returns nil if it is missing.
    /// Only names that start with `prefix` and sort after `after` are listed, of files and of directories.
    func listing(of directory: String, prefix: String, after: String?) throws -> BackupListing?
    /// Returns fewer than `count` bytes only at the end of the file, and nil if the file is missing.
    func read(_ path: String, at offset: Int, count: Int) throws -> [UInt8]?
}

extension BackupFileSource {
    package func listing(of directory: String) throws -> BackupListing? {
        try listing(of: directory, prefix: "", after: nil)
    }
}

/// Selects names as the `prefix` and `start-after` parameters of an S3 listing do.
struct NameFilter {
    var prefix: String = ""
    var after: String?

    func includes(_ name: String) -> Bool {
        name.utf8.starts(with: prefix.utf8) && after?.utf8.lexicographicallyPrecedes(name.utf8) != false
    }
}

final class DirectorySource: BackupFileSource {
    private let root: String

    init(_ root: String) { self.root = root }

    func listing(of directory: String, prefix: String, after: String?) throws -> BackupListing? {
        let filter: NameFilter = NameFilter(prefix: prefix, after: after)
        let path: String = "\(root)/\(directory)"
        guard let names = try unlessMissing({ try Files.list(path) }) else { return nil }
        var listing: BackupListing = BackupListing()
        for name in names where filter.includes(name) {
            var status: stat = stat()
            let entry: String = "\(path)/\(name)"
            let failure: Int32 = entry.withCString { stat($0, &status) == 0 ? 0 : errno }
            // Retention may have deleted the file meanwhile.
            if failure == ENOENT { continue }
            if failure != 0 {
                // It may be either, and reading it reports the cause.
                listing.files[name] = BackupListing.unknownSize
                listing.directories.insert(name)
            } else if status.st_mode & S_IFMT == S_IFDIR {
                listing.directories.insert(name)
            } else {
                listing.files[name] = Int(status.st_size)
            }
        }
        return listing
    }

    func read(_ path: String, at offset: Int, count: Int) throws -> [UInt8]? {
        try unlessMissing {
            let file: Descriptor = try Files.open("\(root)/\(path)", .read)
            let remaining: Int = max(0, Int(try file.size()) - offset)
            return try file.read(at: Int64(offset), count: min(count, remaining))
        }
    }

    private func unlessMissing<Value>(_ body: () throws -> Value) throws -> Value? {
        do { return try body() } catch let error as SystemError where error.code == ENOENT { return nil }
    }
}
