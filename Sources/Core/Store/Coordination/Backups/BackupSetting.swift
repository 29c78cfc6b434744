package import Primitives

/// Where and how a cluster is backed up. Nodes without options of their own follow it.
package struct BackupSetting: FieldCodable, Equatable {
    /// An absolute path or a bucket's URL. Credentials come from each node's environment.
    package var destination: String = ""
    package var intervalMilliseconds: Int64 = 0
    package var incrementalMilliseconds: Int64 = 0
    package var count: Int = 0
    /// The public keys, sorted.
    package var recipients: [String] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&destination)
        try f.hidden(&intervalMilliseconds)
        try f.hidden(&incrementalMilliseconds)
        try f.hidden(&count)
        try f.hidden(&recipients)
    }
}

/// The identity that a destination had when the cluster first used it.
package struct BackupLocationRecord: FieldCodable, Equatable {
    package var id: UInt64 = 0
    package var since: WallTime = WallTime(milliseconds: 0)
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&since)
    }
}

/// Sets the cluster's backups, or turns them off.
package struct SetBackups: Action {
    package static let code: ActionCode = ActionCode(59, 4)
    package var setting: BackupSetting?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&setting) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        if let setting {
            state.coordination.set(RowKey(.backupSetting), setting)
        } else {
            state.coordination.remove(RowKey(.backupSetting))
        }
        state.coordination.notifications.append(.changed(RowKey(.backupSetting)))
        return Acknowledgement()
    }
}

/// Records a destination's identity, unless another node has changed it since `previous`.
package struct IdentifyBackupLocation: Action {
    package static let code: ActionCode = ActionCode(59, 5)
    package var destination: String = ""
    package var id: UInt64 = 0
    package var previous: UInt64?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&destination)
        try f.hidden(&id)
        try f.hidden(&previous)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        guard state.backupLocation(at: destination)?.id == previous else { return Acknowledgement() }
        var record: BackupLocationRecord = BackupLocationRecord()
        record.id = id
        record.since = state.lastTime
        state.coordination.set(.backupLocation(destination), record)
        state.coordination.notifications.append(.changed(RowKey(.backupSetting)))
        return Acknowledgement()
    }
}

extension RowKey {
    fileprivate static func backupLocation(_ destination: String) -> RowKey {
        RowKey(.backupLocation, "\(fnv1a(destination.utf8))")
    }
}

extension Keyspace {
    /// Whether the format level has the setting, the identities of locations, and branches.
    package var replicatesBackups: Bool { rules.chainsBackups }

    package var backupSetting: BackupSetting? { coordination.value(RowKey(.backupSetting)) }

    package func backupLocation(at destination: String) -> BackupLocationRecord? {
        coordination.value(.backupLocation(destination))
    }

    /// A restored cluster may be a rehearsal, so it must not write to its parent's location by itself.
    mutating func forgetBackups() {
        for kind in [RowKind.backupSetting, .backupBranch, .logChain] { coordination.remove(RowKey(kind)) }
        _ = coordination.removeAll(RowKey(.backupLocation))
        chainedTerm = .zero
    }
}
