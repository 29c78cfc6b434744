import JSON

extension AsyncParley {
    /// A write or a deletion of one key.
    public struct Change: Sendable, Equatable {
        /// The key.
        public let key: String
        /// The revision of the change. Each shard of a namespace has its own revisions.
        public let revision: UInt64
        /// The key's new state; nil if it was deleted.
        public let entry: Entry?

        init(_ fields: Fields, revision: UInt64) throws {
            key = String(rawBytes: try fields.bytes("key"))
            self.revision = revision
            entry = try fields.json.text("type") == "delete" ? nil : Entry(fields, revision: revision)
        }
    }

    /// All keys with a prefix, after a complete revision.
    public struct Snapshot: Sendable {
        /// Indexed by bytes, because strings with different Unicode normalization compare equal.
        fileprivate var storage: [[UInt8]: Entry] = [:]

        /// The entry of a key, given with its prefix.
        public subscript(key: String) -> Entry? { storage[key.rawBytes] }

        /// All entries. Each access sorts them by key.
        public var entries: [Entry] {
            storage.keys.sorted { $0.lexicographicallyPrecedes($1) }.compactMap { storage[$0] }
        }
    }

    /// Streams each change of the keys with a prefix exactly once, from `revision` or from when the iteration
    /// connects. It is rejected with `compacted` if changes that it needs are no longer stored.
    public func watch(prefix: String, from revision: UInt64? = nil) -> Results<Change> {
        watch(("prefix", prefix), from: revision)
    }

    /// Like ``watch(prefix:from:)``, for one key.
    public func watch(key: String, from revision: UInt64? = nil) -> Results<Change> {
        watch(("key", key), from: revision)
    }

    private func watch(_ selection: (String, String), from revision: UInt64?) -> Results<Change> {
        Results {
            let reader = RevisionReader(sender, selection, start: revision.map { .revision($0) } ?? .now)
            return { try await reader.next() }
        }
    }

    /// Streams the state of the keys with a prefix: at the start, and after each revision that changes it.
    /// After a compaction or a restore, it continues with the current state.
    public func mirror(prefix: String) -> Results<Snapshot> {
        Results {
            let reader = RevisionReader(sender, ("prefix", prefix), start: nil)
            var snapshot = Snapshot()
            return {
                do {
                    for change in try await reader.next() {
                        snapshot.storage[change.key.rawBytes] = change.entry
                    }
                    return [snapshot]
                } catch ClientError.refused(let problem) where problem.status == 410 {
                    (snapshot, reader.cursor) = (Snapshot(), WatchCursor(at: nil))
                    return []
                }
            }
        }
    }
}
