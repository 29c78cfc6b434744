import Primitives

// Finds a key's versions by following the links from its newest event to earlier ones.

extension EventLog {
    /// A version of a key, with the index of the event that wrote it (nil if that event was compacted). The
    /// record is unretained, so this value must not outlive the keyspace.
    @unsafe struct Version {
        let record: Unmanaged<Record>
        let index: Int?

        var revision: UInt64 { unsafe record._withUnsafeGuaranteedRef { $0.modRevision.rawValue } }
    }

    /// Returns the version of a key at a revision, which may be a tombstone. `head` is the newest version.
    func version(of head: Record, notAfter revision: Revision) -> Record? {
        guard head.modRevision > revision else { return head }
        guard var index = index(of: head) else { return nil }
        while true {
            if let (far, _) = jump(from: index), self[far].revision > revision {
                index = far
            } else if let near = previous(of: index), self[near].revision > revision {
                index = near
            } else {
                return unsafe self[index].superseded?.takeUnretainedValue()
            }
        }
    }

    /// Returns up to `limit` versions of a key with revisions in `low..<high`, and whether there are more.
    /// `head` is the newest version.
    func versions(
        of head: Record, from low: UInt64 = 0, to high: UInt64 = .max, limit: Int = .max,
        descending: Bool = false
    ) -> (records: [Record], more: Bool) {
        guard low < high else { return ([], false) }
        guard let newest = version(of: head, notAfter: Revision(high - 1)) else { return ([], false) }
        var version = unsafe Version(record: .passUnretained(newest), index: index(of: newest))
        guard unsafe version.revision >= low, unsafe !newest.isTombstone || version.index != nil else {
            return ([], false)
        }
        let all = unsafe distance(from: version, to: low) + 1
        let count = min(limit, all)
        guard count > 0 else { return ([], true) }
        if !descending { unsafe version = unsafe back(from: version, by: all - count) }
        var records: [Record] = []
        records.reserveCapacity(count)
        while true {
            unsafe records.append(version.record.takeUnretainedValue())
            guard records.count < count, let older = unsafe previous(of: version) else { break }
            unsafe version = unsafe older
        }
        if !descending { records.reverse() }
        return (records, all > count)
    }

    // MARK: Following links

    /// Returns the index of the same key's previous event, or nil if it was compacted.
    func previous(of index: Int) -> Int? {
        let distance = Int(self[index].previous)
        return distance > 0 && distance <= index ? index - distance : nil
    }

    /// Follows an event's skip link to an older event of the same key. Returns that event's index and how
    /// many versions back it is, or nil if it was compacted.
    func jump(from index: Int) -> (place: Int, steps: Int)? {
        let distance = Int(self[index].jump)
        guard distance > 0, distance <= index else { return nil }
        return (index - distance, 1 << Int(self[index].jumpOrder) - 1)
    }

    /// Returns the key's previous version, or nil if there is none. A tombstone whose deletion event was
    /// compacted does not count.
    private func previous(of version: Version) -> Version? {
        guard let index = unsafe version.index, let older = unsafe self[index].superseded else { return nil }
        let olderIndex = previous(of: index)
        if olderIndex == nil, unsafe older._withUnsafeGuaranteedRef({ $0.isTombstone }) { return nil }
        return unsafe Version(record: older, index: olderIndex)
    }

    /// Returns the number of versions before `version` with revisions of at least `low`.
    private func distance(from version: Version, to low: UInt64) -> Int {
        var steps = 0
        var index = unsafe version.index
        while let from = index {
            if let (far, passed) = jump(from: from), self[far].revision.rawValue >= low {
                steps += passed
                index = far
            } else {
                let here = unsafe Version(record: self[from].record, index: from)
                guard let older = unsafe previous(of: here), unsafe older.revision >= low else { break }
                steps += 1
                index = unsafe older.index
            }
        }
        return steps
    }

    /// Returns the version `steps` before the given one, which must exist.
    private func back(from version: Version, by steps: Int) -> Version {
        var version = unsafe version
        var remaining = steps
        while remaining > 0 {
            if let index = unsafe version.index, let (far, passed) = jump(from: index), passed <= remaining {
                unsafe version = unsafe Version(record: self[far].record, index: far)
                remaining -= passed
            } else if let older = unsafe previous(of: version) {
                unsafe version = unsafe older
                remaining -= 1
            } else {
                break
            }
        }
        return unsafe version
    }
}
