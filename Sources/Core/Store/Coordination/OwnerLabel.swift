/// Records who has created a setting, so that a tool can later delete only its own.
///
/// Only the creation sets a label, and it ends with its setting. It can therefore never be attached to a
/// setting that already exists.
package struct OwnerLabel: FieldCodable, Equatable {
    /// The kinds whose deletion removes the label.
    package static let kinds: [Setting.Kind] = [.user, .role, .limits, .quota, .schedule, .issuer, .binding]

    package var kind: Setting.Kind = .user
    package var name: String = ""
    package var owner: String = ""

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("kind", &kind)
        try f("name", &name)
        try f("owner", &owner)
    }

    /// The position of this label in a listing.
    package var cursor: String { "\(kind.word)/\(name)" }

    /// Without a name, this is the prefix of the kind's rows.
    static func row(_ kind: Setting.Kind, _ name: String = "") -> RowKey {
        RowKey(bytes: [RowKind.ownerLabel.rawValue, kind.rawValue] + name.utf8)
    }
}

extension Keyspace {
    func owner(of setting: Setting) -> String? {
        let label: OwnerLabel? = coordination.value(OwnerLabel.row(setting.kind, setting.name))
        return label?.owner
    }

    mutating func setOwner(_ owner: String, of setting: Setting) {
        var label: OwnerLabel = OwnerLabel()
        label.kind = setting.kind
        label.name = setting.name
        label.owner = owner
        coordination.set(OwnerLabel.row(setting.kind, setting.name), label)
    }

    /// Returns the labels of the settings that the reader may see.
    package func ownerLabels(after cursor: String?, limit: Int) -> [OwnerLabel] {
        let parts: [String] = Array((cursor ?? "").utf8).split(separator: UInt8(ascii: "/"), maxSplits: 1).map
        {
            String(decoding: $0, as: UTF8.self)
        }
        var labels: [OwnerLabel] = []
        for kind in OwnerLabel.kinds.drop(while: { cursor != nil && $0.word != parts.first }) {
            let needed: RequiredPermission = RequiredPermission(
                .read, kind == .schedule ? .schedules : .auth, .some)
            guard allowsReader(needed) else { continue }
            let last: RowKey? = kind.word == parts.first ? OwnerLabel.row(kind, parts.last ?? "") : nil
            coordination.forEach(OwnerLabel.row(kind), after: last) { _, value in
                guard labels.count < limit else { return false }
                let label: OwnerLabel = Coordination.decode(value)
                if allowsReader(needed.scoped(to: label.name)) { labels.append(label) }
                return true
            }
        }
        return labels
    }
}
