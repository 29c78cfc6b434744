import Glibc
package import Primitives
package import Store
import Synchronization

/// Keeps a node from writing its backups to another place than the cluster's, as when a mount is missing.
///
/// All of a node's replicas share it.
package final class LocationIdentity: Sendable {
    /// What a listing of `sites` has shown.
    package struct Check: Sendable {
        package var records: Set<SiteRecord> = []
        /// The identity that the cluster should record.
        package var proposal: UInt64?
    }

    private struct State {
        var expected: BackupLocationRecord?
        var isRequired: Bool = false
        var failure: String?
        /// The directory's device and inode when it last had the identity.
        var directory: [UInt64]?
        var repairs: Int = 0
    }

    /// Files from this many milliseconds before the identity was recorded show that a node has used a place.
    private static let minAge: Int64 = 10_000

    private let target: BackupTarget
    private let state: Mutex<State> = Mutex(State())

    package init(of target: BackupTarget) { self.target = target }

    /// Whether the cluster has yet to record a directory's identity. Until then it may be the wrong one.
    package var isUndecided: Bool {
        !target.isBucket && state.withLock { $0.isRequired && $0.expected == nil && $0.failure == nil }
    }

    /// Why the location can't be used.
    package var failure: String? { state.withLock { $0.failure } }

    /// Changes when the location is usable again or has lost files, so that all replicas check theirs.
    package var repairs: Int { state.withLock { $0.repairs } }

    package func recordLoss() { state.withLock { $0.repairs += 1 } }

    package func require(_ record: BackupLocationRecord?) {
        state.withLock { state in
            state.isRequired = true
            state.expected = record
        }
    }

    /// Throws unless a file may be written now.
    package func confirm() throws(BackupError) {
        let (expected, failure) = state.withLock { ($0.expected, $0.failure) }
        if let failure { throw BackupError(failure) }
        guard let expected, !target.isBucket, access(path(of: expected.id), F_OK) != 0, errno == ENOENT,
            !isSameDirectory
        else { return }
        throw BackupError(missing(expected.id))
    }

    /// Lists `sites`, and creates or repairs the identity. A bucket has no mount, so a leader may give it a
    /// new identity; nodes that reach another bucket under its name then fail.
    package func check(for history: HistoryID, isLeader: Bool, newID: UInt64) throws -> Check {
        let (isRequired, expected) = state.withLock { ($0.isRequired, $0.expected) }
        let sites: SiteDirectory = SiteDirectory(in: target)
        var check: Check = Check()
        do {
            check.records = try sites.list()
            guard isRequired else { return check }
            if let expected, !check.records.contains(.location(expected.id)) {
                if try isSameDirectory || hasFiles(of: history, since: expected.since) {
                    try sites.write(.location(expected.id))
                    recordLoss()
                } else if !target.isBucket || !isLeader {
                    setFailure(missing(expected.id))
                    return check
                } else {
                    check.proposal = check.records.locations.first ?? newID
                }
            } else if expected == nil {
                check.proposal = check.records.locations.first ?? newID
            }
            if check.proposal == newID { try sites.write(.location(newID)) }
        } catch {
            // A bucket's own requests report its errors, and it may allow writing without listing.
            if isRequired, !target.isBucket { setFailure("\(error)") }
            throw error
        }
        setFailure(nil)
        if check.proposal == nil, let directory { state.withLock { $0.directory = directory } }
        return check
    }

    private func setFailure(_ failure: String?) {
        state.withLock { state in
            if state.failure != nil, failure == nil { state.repairs += 1 }
            state.failure = failure
        }
    }

    private func hasFiles(of history: HistoryID, since: WallTime) throws -> Bool {
        let names: [String] = try target.openForReading().listing(of: "").map { Array($0.files.keys) } ?? []
        guard names.contains(where: { BackupMarker.node(of: $0, in: history) != nil }) else { return false }
        return names.lazy.compactMap { BackupFileName($0) }.contains {
            $0.isFull && $0.tag == history.rawValue
                && ($0.digest != nil || $0.time.milliseconds < since.milliseconds - Self.minAge)
        }
    }

    private var directory: [UInt64]? {
        var status: stat = stat()
        guard !target.isBucket, stat(target.text, &status) == 0 else { return nil }
        return [UInt64(status.st_dev), UInt64(status.st_ino)]
    }

    /// Whether the directory is still in place, so that it was only emptied.
    private var isSameDirectory: Bool {
        directory.map { now in state.withLock { $0.directory == now } } ?? false
    }

    private func path(of id: UInt64) -> String {
        "\(target.text)/\(SiteRecord.directory)/\(SiteRecord.location(id).name)"
    }

    private func missing(_ id: UInt64) -> String {
        let remedy: String =
            target.isBucket
            ? "give this node the same AWS_ENDPOINT_URL as the others"
            : "mount the volume, or create that file if the backups were deleted on purpose"
        return "it is not the cluster's location, because \(path(of: id)) is missing: \(remedy)"
    }
}
