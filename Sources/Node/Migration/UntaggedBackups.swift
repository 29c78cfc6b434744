package import Primitives
package import Storage
package import Store

/// The scheduled backups of releases that wrote no history into their files or names.
package enum UntaggedBackups {
    /// The files of one log, from a bootstrap or a restore onwards.
    package struct History {
        /// Derived from the name of the first file.
        package let id: HistoryID
        /// Nil if the first file is unreadable.
        package let cluster: ClusterID?
        /// Indexes into the list of names.
        package fileprivate(set) var files: [Int]
    }

    /// Returns whether a restore lies between two full backups. It shows only as a jump of the revision.
    package static func isRestore(between first: Revision, and second: Revision) -> Bool {
        max(first, second).rawValue - min(first, second).rawValue > Keyspace.countersBetweenHistories / 2
    }

    /// Groups files by their cluster and by the restores between them.
    ///
    /// `names` is sorted by time. The closures take an index into it, and return nil for an unreadable file.
    package static func histories<Failure: Error>(
        of names: [BackupFileName], snapshotHeader: (Int) throws(Failure) -> CheckpointHeader?,
        clusterOfIncremental: (Int) throws(Failure) -> ClusterID?
    ) throws(Failure) -> [History] {
        var histories: [History] = []
        var revisions: [ClusterID: Revision] = [:]
        for (file, name) in names.enumerated() where name.isFull {
            let header: CheckpointHeader? = try snapshotHeader(file)
            var current: Int? = histories.indices.last
            if let header {
                let previous: Revision? = revisions.updateValue(header.revision, forKey: header.cluster)
                current = histories.lastIndex { $0.cluster == header.cluster }
                let own: Int? = current.flatMap { histories[$0].files.last { names[$0].node == name.node } }
                let hasJumped: Bool = previous.map { isRestore(between: $0, and: header.revision) } ?? false
                if hasJumped || own.map({ names[$0].last > name.last }) == true { current = nil }
            }
            if let current {
                histories[current].files.append(file)
            } else {
                histories.append(
                    History(id: HistoryID(fnv1a(name.text.utf8)), cluster: header?.cluster, files: [file]))
            }
        }
        for (file, name) in names.enumerated() where !name.isFull {
            let cluster: ClusterID? = revisions.count > 1 ? try clusterOfIncremental(file) : nil
            let index: Int? = histories.lastIndex {
                names[$0.files[0]].time <= name.time && (cluster == nil || $0.cluster == cluster)
            }
            if let index { histories[index].files.append(file) }
        }
        return histories
    }

    /// Reads the header of an incremental file of format 1. Returns nil and reads nothing for other formats.
    package static func incrementalHeader(from reader: inout ByteReader) throws(ByteReaderError)
        -> (cluster: ClusterID, until: WallTime)?
    {
        let magic: [UInt8] = Array("parley changes 1\n".utf8)
        var rest: ByteReader = reader
        guard Array(try rest.raw(magic.count)) == magic else { return nil }
        reader = rest
        return (try reader.counter(), WallTime(milliseconds: try reader.signed()))
    }
}
