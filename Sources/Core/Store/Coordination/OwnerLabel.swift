/// Records the owner of a setting, so that a tool changes and deletes only its own.
///
/// The creation sets a label, or a write that names the previous owner. It ends with its setting.
package struct OwnerLabel: FieldCodable, Equatable {
    /// The kinds whose deletion removes the label.
    package static let kinds: [Setting.Kind] = [
        .user, .role, .limits, .quota, .schedule, .issuer, .binding, .namespace, .queue, .topic,
    ]

    /// Stands for the absence of a label in a request.
    package static let noOwner: String = "(none)"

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

    /// Records the owner of a setting that a write under this condition has created or adopted.
    mutating func label(after condition: SettingCondition) {
        let setting: Setting = condition.setting
        guard let owner = condition.owner, !condition.mustMatch || condition.previousOwner != nil,
            tag(of: setting) != nil
        else { return }
        var label: OwnerLabel = OwnerLabel()
        label.kind = setting.kind
        label.name = setting.name
        label.owner = owner
        coordination.set(OwnerLabel.row(setting.kind, setting.name), label)
    }

    /// Returns an operation without the conditions on labels that some members do not have yet; nil if it
    /// can stay as it is.
    package func withoutUnsupportedLabels(_ operation: Operation) -> Operation? {
        guard !rules.adoptsSettings, case .coordinate(.conditional(let old, let command)) = operation else {
            return nil
        }
        var condition: SettingCondition = old
        if [.namespace, .queue].contains(condition.setting.kind) { condition.owner = nil }
        // Without adoption, only creating the setting again can give it an owner.
        if condition.owner == nil, condition.previousOwner == "" { condition.previousOwner = nil }
        return condition == old ? nil : .coordinate(.conditional(condition, command))
    }

    /// Whether an operation adopts a setting or changes several, which some members cannot decode yet.
    package func lacksSupport(forSettingsIn operation: Operation) -> Bool {
        !rules.adoptsSettings
            && (operation.settingCondition?.previousOwner != nil || operation.action is AccessTransaction)
    }

    /// Returns the labels of the settings that the reader may see.
    package func ownerLabels(after cursor: String?, limit: Int) -> [OwnerLabel] {
        let parts: [String] = Array((cursor ?? "").utf8).split(separator: UInt8(ascii: "/"), maxSplits: 1).map
        {
            String(decoding: $0, as: UTF8.self)
        }
        var labels: [OwnerLabel] = []
        for kind in OwnerLabel.kinds.drop(while: { cursor != nil && $0.word != parts.first }) {
            let resource: ResourceKind =
                switch kind {
                case .schedule: .schedules
                case .queue: .queues
                case .topic: .topics
                case .namespace: .cluster
                default: .auth
                }
            let needed: RequiredPermission = RequiredPermission(.read, resource, .some)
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
