// A node without the cluster's secret gets its certificates from the voters. It can never become one of
// them, so a quorum neither depends on a renewal nor lacks a node that can issue.

package import Primitives

/// A host, and the key for which it gets certificates.
package struct CertifiedHost: FieldCodable, Equatable {
    package var id: NodeID = .zero
    package var name: String = ""
    /// The member's URL, or its last one if the host has expired.
    package var url: String = ""
    var key: String = ""
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&name)
        try f.hidden(&url)
        try f.hidden(&key)
    }
}

/// The public certificates with which a host or a client follows the rotations of the cluster's secret.
package struct AuthorityRecord: FieldCodable, Equatable {
    /// One rotation.
    package struct Succession: FieldCodable, Equatable {
        /// The fingerprint of the new CA.
        package var successor: String = ""
        /// In PEM: the older CAs, and the new one's key as each of them has certified it.
        package var certificates: String = ""
        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&successor)
            try f.hidden(&certificates)
        }
    }

    fileprivate static let maxSuccessions: Int = 32

    /// The fingerprints of the CAs that the leader trusts. A change tells the hosts to fetch them.
    package var trusted: [String] = []
    package var successions: [Succession] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&trusted)
        try f.hidden(&successions)
    }
}

/// Replaces the trusted CAs, and adds the successions that are new.
package struct RecordAuthorities: Action {
    package static let code: ActionCode = ActionCode(230, 2)
    package var update: AuthorityRecord = AuthorityRecord()
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&update) }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only the leader proposes this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Acknowledgement {
        var record: AuthorityRecord = state.authorityRecord
        let known: [String] = record.successions.map(\.successor)
        record.trusted = update.trusted
        record.successions += update.successions.filter { !known.contains($0.successor) }
        record.successions = record.successions.suffix(AuthorityRecord.maxSuccessions)
        state.coordination.set(RowKey(.authorities), record)
        return Acknowledgement()
    }
}

extension Keyspace {
    package var authorityRecord: AuthorityRecord {
        coordination.value(RowKey(.authorities)) ?? AuthorityRecord()
    }

    private var certifiedHosts: [CertifiedHost] {
        coordination.keys(RowKey(.certifiedKey)).compactMap { coordination.value($0) }
    }

    /// Returns the member that has the key with this fingerprint, or the expired host that may still return.
    package func certifiedHost(withKey key: String) -> CertifiedHost? {
        certifiedHosts.first { host in
            host.key == key && memberList.member(named: host.name)?.id ?? host.id == host.id
        }
    }

    /// Returns why these cannot be the members: one would vote without having the secret.
    package func secretRejection(ofMembers list: ClusterMembers) -> MembershipRejection? {
        list.active.first {
            $0.role == .voter && coordination.contains(RowKey(.certifiedKey, $0.id.rawValue))
        }
        .map { .lacksSecret($0.name) }
    }

    mutating func certify(_ key: String, as member: ClusterMember) {
        // An expired host has lost its name to this member, or has become it.
        for old in certifiedHosts where old.name == member.name || old.key == key {
            coordination.remove(RowKey(.certifiedKey, old.id.rawValue))
        }
        let host: CertifiedHost = CertifiedHost {
            ($0.id, $0.name, $0.url, $0.key) = (member.id, member.name, member.url, key)
        }
        coordination.set(RowKey(.certifiedKey, member.id.rawValue), host)
    }

    /// Passes the key of an expired host to the member as which it has returned.
    mutating func passCertifiedKey(of old: NodeID, to member: ClusterMember) {
        guard let host: CertifiedHost = coordination.value(RowKey(.certifiedKey, old.rawValue)) else {
            return
        }
        certify(host.key, as: member)
    }

    /// Follows the moves in `list`, and deletes the keys of the nodes that may not return.
    mutating func updateCertifiedHosts(for list: ClusterMembers) {
        let hosts: [CertifiedHost] = certifiedHosts
        guard !hosts.isEmpty else { return }
        let expired: Set<NodeID> = Set(expiredHosts.map(\.id))
        let urls: [NodeID: String] = Dictionary(uniqueKeysWithValues: list.active.map { ($0.id, $0.url) })
        for var host in hosts where !expired.contains(host.id) && urls[host.id] != host.url {
            let row: RowKey = RowKey(.certifiedKey, host.id.rawValue)
            guard let url = urls[host.id] else {
                coordination.remove(row)
                continue
            }
            host.url = url
            coordination.set(row, host)
        }
    }
}
