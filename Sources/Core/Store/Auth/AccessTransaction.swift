package import Primitives

/// Changes issuers, roles, users, bindings and limits in one step, so that no request meets a mix of the old
/// and the new permissions.
package struct AccessTransaction: AccessAction, AuthorizedAction {
    package struct Write: BinaryCodable {
        package let condition: SettingCondition
        package let action: any AccessAction

        /// Returns nil unless the operation is a conditional change of access control.
        package init?(_ operation: Operation) {
            guard let condition = operation.settingCondition,
                let action = operation.action as? any AccessAction
            else { return nil }
            self.condition = condition
            self.action = action
        }

        package var isDeletion: Bool {
            action is DeleteIssuer || action is DeleteRole || action is DeleteUser || action is DeleteBinding
                || action is DeleteRateLimits
        }

        // Not `fields`: a nested transaction must be rejected by its code, before its decoder recurses.
        package func encode(into writer: inout ByteWriter) {
            condition.encode(into: &writer)
            AnyAction(action).encode(into: &writer)
        }

        package init(reading reader: inout ByteReader) throws(ByteReaderError) {
            condition = try reader.next()
            let code: ActionCode = ActionCode(try reader.byte(), try reader.byte())
            guard code != AccessTransaction.code, let type = ActionTable.actions[code],
                let action = try type.init(reading: &reader) as? any AccessAction
            else { throw .malformed }
            self.action = action
        }
    }

    package static let code: ActionCode = ActionCode(53, 210)
    package static let kinds: [Setting.Kind] = [.issuer, .role, .user, .binding, .limits]
    package static let maxWrites: Int = 1_000

    /// They are applied in order.
    package var writes: [Write] = []

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f.hidden(&writes) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func usesReserve(in state: Keyspace) -> Bool {
        for write in writes where write.action.usesReserve(in: state) { return true }
        return false
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> AccessChange {
        // An earlier write can change a later one's setting, so conditions refer to the initial state.
        for write in writes where !state.satisfies(write.condition) {
            throw .preconditionFailed(current: nil)
        }
        var changed: Keyspace = state
        for write in writes {
            if case .rejected(let rejection) = changed.apply(write.action, for: request) { throw rejection }
            changed.label(after: write.condition)
        }
        state = changed
        return AccessChange()
    }
}
