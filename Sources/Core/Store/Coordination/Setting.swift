package import Primitives

/// A resource that is configured as a whole, such as a role or a queue.
package struct Setting: FieldCodable, Equatable {
    /// The raw values are part of the binary encoding.
    package enum Kind: UInt8, StringEnumValue {
        case user = 1
        case role, limits, quota, namespace, queue, schedule, semaphore, barrier, group
        case authentication, compaction, placement, issuer, binding, topic
    }

    package var kind: Kind = .user
    /// Empty if the kind has only one resource.
    package var name: String = ""

    package init() {}

    package init(_ kind: Kind, _ name: String = "") {
        self.kind = kind
        self.name = name
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind)
        try f.hidden(&name)
    }
}

/// The `If-Match` or `If-None-Match` of a change to a setting.
public struct SettingCondition: Sendable, Equatable {
    package var setting: Setting = Setting()
    /// Nil matches any resource that exists.
    package var tags: [UInt64]?
    package var mustMatch: Bool = true
    /// The ``OwnerLabel`` that an existing resource must have, and that a new one gets.
    package var owner: String?
    /// The label that an existing resource must have instead, and that `owner` replaces. Empty for none.
    package var previousOwner: String?

    package init() {}
}

extension SettingCondition: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&setting)
        try f.hidden(&tags)
        try f.hidden(&mustMatch, extendedBy: &previousOwner, unless: nil)
        try f.hidden(&owner)
    }
}

extension Keyspace {
    /// Returns a hash of a resource's settings, or nil if it does not exist. Conditions in the log are
    /// compared with it, so hashing the same settings differently needs a format level.
    package func tag(of setting: Setting) -> UInt64? {
        encoded(setting).map { fnv1a($0) >> 1 }  // Like a revision, it fits a signed integer.
    }

    private func encoded(_ setting: Setting) -> [UInt8]? {
        guard let values = values(of: setting) else { return nil }
        var writer: ByteWriter = ByteWriter()
        setting.encode(into: &writer)
        for value in values { value.encode(into: &writer) }
        return writer.take()
    }

    /// Everything that a write to a setting can change, which is more than its tag covers.
    private struct SettingState: Equatable {
        let settings: [UInt8]?
        let owner: String?
        let accessVersion: UInt64
        let schedule: Schedule?
        let shards: [[UInt8]]
        let division: Division?
    }

    private func settingState(_ setting: Setting) -> SettingState {
        SettingState(
            settings: encoded(setting), owner: owner(of: setting), accessVersion: access.version,
            schedule: setting.kind == .schedule ? schedule(setting.name) : nil,
            shards: setting.kind == .namespace ? requestedShards(of: setting.name).map { $0.encoded } : [],
            division: setting.kind == .namespace ? division(of: setting.name) : nil)
    }

    /// Whether a conditional command that was just applied left its setting as it was.
    package func leftSettingUnchanged(_ request: RequestID) -> Bool {
        coordination.unchangedRequests.contains(request)
    }

    private func values(of setting: Setting) -> [any BinaryCodable]? {
        let name: String = setting.name
        switch setting.kind {
        case .user:
            guard let user = access.users[name] else { return nil }
            return [user.roles, user.passwordVersion, access.maxTokenLifetime(of: name) ?? 0]
        case .role: return access.role(name).map { [$0] }
        case .limits: return access.limits[name].map { [$0] }
        case .issuer: return access.identities.issuers[name].map { [$0.concealingSecret] }
        case .binding: return access.identities.bindings[name].map { [$0] }
        case .quota: return quota(name).map { [$0.maxBytes] }
        case .namespace:
            let shards: [Namespace] = requestedShards(of: name)
            return shards.isEmpty ? nil : shards.flatMap(Self.values(ofShard:))
        case .queue: return queue(name).map { [$0.settings] }
        case .topic: return topic(name).map { [$0.retention] }
        case .schedule:
            guard let plan = schedule(name)?.plan else { return nil }
            return [plan.times, plan.task, plan.skipsOverlap, plan.zone?.name ?? ""]
        case .semaphore: return coordination.lock(LockID(.semaphore, name)).map { [$0.permits] }
        case .barrier: return barrier(name).map { [$0.settings] }
        case .group: return group(name).map { [$0.partitions, $0.strategy, $0.revocationTimeout] }
        case .authentication: return [access.isEnabled]
        // The defaults can differ between releases.
        case .compaction: return hasCustomHistoryBounds ? [historyBounds] : []
        case .placement: return [placementSettings]
        }
    }

    private static func values(ofShard shard: Namespace) -> [any BinaryCodable] {
        let pinned: [String] = shard.isPinned ? shard.desiredReplicas.map(\.nodeName).sorted() : []
        return [shard.replicaCount, pinned, shard.sharding, shard.maxBytes, shard.leaderZone]
    }

    func satisfies(_ condition: SettingCondition) -> Bool {
        let matches: Bool = tag(of: condition.setting).map { condition.tags?.contains($0) ?? true } ?? false
        guard matches, let expected = condition.previousOwner ?? condition.owner else {
            return matches == condition.mustMatch
        }
        return condition.mustMatch && expected == owner(of: condition.setting) ?? ""
    }

    mutating func apply(
        _ command: CoordinationCommand, if condition: SettingCondition, id: RequestID, term: Term
    ) -> Outcome {
        guard satisfies(condition) else { return .rejected(.preconditionFailed(current: nil)) }
        var command: CoordinationCommand = command
        if condition.mustMatch, let put = command.action as? PutNamespace {
            command = .act(AnyAction(put.updating(requestedShards(of: put.name))))
        }
        let before: SettingState = settingState(condition.setting)
        let outcome: Outcome = apply(command, id: id, term: term)
        guard outcome.isCoordination else { return outcome }
        label(after: condition)
        if settingState(condition.setting) == before { coordination.recordUnchanged(id) }
        return outcome
    }
}

extension Coordination {
    private static let maxUnchangedRequests: Int = 512

    fileprivate mutating func recordUnchanged(_ request: RequestID) {
        if unchangedRequests.count == Self.maxUnchangedRequests { unchangedRequests.removeFirst() }
        unchangedRequests.append(request)
    }
}

extension CoordinationCommand {
    /// The action that the command performs, possibly under a condition.
    var action: (any Action)? {
        switch self {
        case .act(let action), .conditional(_, .act(let action)): action.value
        default: nil
        }
    }
}

extension Operation {
    package var settingCondition: SettingCondition? {
        if case .coordinate(.conditional(let condition, _)) = self { condition } else { nil }
    }

    /// Names the setting that a command writes, so that the store notices if nothing changes. A command
    /// without a condition gets one that always holds.
    package func naming(_ setting: Setting) -> Operation {
        guard settingCondition == nil else { return self }
        var condition: SettingCondition = SettingCondition()
        condition.setting = setting
        condition.tags = []
        condition.mustMatch = false
        return requiring(condition)
    }

    /// Returns a coordination command under a condition, if there is one.
    package func requiring(_ condition: SettingCondition?) -> Operation {
        guard let condition else { return self }
        guard case .coordinate(let command) = self else { preconditionFailure("keys are not settings") }
        return .coordinate(.conditional(condition, command))
    }
}
