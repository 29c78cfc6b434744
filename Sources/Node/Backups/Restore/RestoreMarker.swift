import Migration
package import NodeSettings
import Platform
import Storage
import WAL

/// The file that marks a data directory as incomplete, from the start of a restore to its end.
package enum RestoreMarker {
    private static let name: String = "restoring"

    /// Throws if a restore into the directory is running or was interrupted.
    package static func checkAbsent(in directory: String) throws(StartError) {
        guard exists(in: directory) else { return }
        throw .failure(
            "the restore into \(directory) has not finished: run parley restore again, or delete the "
                + "directory's contents to start without that data")
    }

    /// Runs a restore in an unused directory. If it fails or is killed, it can be repeated.
    static func protect<Value>(_ configuration: NodeConfiguration, _ restore: () throws -> Value) throws
        -> Value
    {
        let directory: String = configuration.dataDirectory
        let wasInterrupted: Bool = exists(in: directory)
        if !wasInterrupted { try checkUnused(configuration) }
        let marker: Descriptor = try create(in: directory)
        guard try marker.lock() else {
            throw StartError.failure("another restore is writing to \(directory)")
        }
        try removeContents(of: directory)
        let result: Result<Value, any Error> = Result { try restore() }
        if case .failure(let error) = result {
            guard (try? removeContents(of: directory)) != nil, !wasInterrupted else { throw error }
        }
        try Files.remove("\(directory)/\(name)")
        try Files.syncDirectory(directory)
        _ = consume marker
        return try result.get()
    }

    private static func create(in directory: String) throws(StartError) -> Descriptor {
        do throws(SystemError) {
            try Files.createDirectory(directory)
            let file: Descriptor = try Files.open("\(directory)/\(name)", .createOrUpdate)
            try Files.syncDirectory(directory)
            return file
        } catch { throw .failure("can't prepare \(directory): \(error)") }
    }

    private static func names(in directory: String) -> [String] { (try? Files.list(directory)) ?? [] }

    private static func exists(in directory: String) -> Bool {
        names(in: directory).contains(name)
            || hasOldRestoreMarker(in: directory, replicas: ReplicaDirectory.parent(in: directory))
    }

    static func checkUnused(_ configuration: NodeConfiguration) throws(StartError) {
        let directory: String = configuration.dataDirectory
        let hasLog: Bool =
            names(in: "\(directory)/log").contains { $0.hasSuffix(".log") }
            && !names(in: directory).contains("identity.tmp")
        let node: String? = try owner(of: configuration, on: PosixDisk()).map { " of node \($0.nodeName)" }
        guard node != nil || hasLog || !names(in: ReplicaDirectory.parent(in: directory)).isEmpty else {
            return
        }
        throw .failure("the data directory \(directory) contains data\(node ?? ""); use an empty one")
    }

    /// The next restore or start overwrites the files of a root replica without an identity.
    static func removeContents(of directory: String) throws {
        if names(in: directory).contains("identity") { try DataDirectory.disown(directory, on: PosixDisk()) }
        let parent: String = ReplicaDirectory.parent(in: directory)
        for name in names(in: parent) { try Files.removeRecursively("\(parent)/\(name)") }
    }
}
