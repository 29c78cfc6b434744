// An action is a command on the replicated state other than keys and values. Each action type declares its
// permissions, its effect and its output. `ActionTable` lists them all.

package import Primitives

/// A command on the replicated state. It is encoded in the log as its code followed by its fields.
package protocol Action: FieldCodable {
    associatedtype Output: ActionResult
    static var code: ActionCode { get }
    /// Whether the action adds to the stored data. If so, a node that is out of space rejects it before
    /// proposing it.
    static var consumesSpace: Bool { get }
    /// The same for an action in which that depends on the fields.
    var consumesSpace: Bool { get }
    /// Whether the action can end leases, and therefore delete many keys.
    static var endsLeases: Bool { get }
    /// Returns the permissions that the caller needs, or nil if no authentication is needed.
    func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]?
    /// The namespaces in which the caller also needs `admin` on `cluster`.
    var administeredNamespaces: [String] { get }
    /// Returns whether the action can grow the state although `consumesSpace` is false. A node that is low on
    /// memory accepts such an action only until its memory reserve is used up.
    func usesReserve(in state: Keyspace) -> Bool
    /// An estimate of the bytes that the action adds to the state.
    var storedBytes: Int { get }
    /// An estimate of the encoded size, for the capacity of a buffer.
    var payloadSize: Int { get }
    /// Estimates how many keys the action visits in ranges. The result is inexact beyond `limit`.
    func scannedKeys(in state: Keyspace, upTo limit: Int) -> Int
    /// The existing lease to which the action attaches a resource, if any. The calling user must be allowed
    /// to use that lease.
    var attachedLease: String? { get }
    /// Applies the action. If it throws, it must not have changed the state.
    func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> Output
    /// For an action that supports long polling, the result that means "nothing available yet". While the
    /// result is empty, the action is retried whenever the row ``waitsFor`` changes.
    static var emptyOutput: Output? { get }
    var waitsFor: RowKey? { get }
}

extension Action {
    package static var consumesSpace: Bool { false }
    package var consumesSpace: Bool { Self.consumesSpace }
    package static var endsLeases: Bool { false }
    package func usesReserve(in _: Keyspace) -> Bool { false }
    package var storedBytes: Int { CoordinationCommand.act(AnyAction(self)).estimatedRowBytes }
    package var payloadSize: Int { 64 }
    package func scannedKeys(in _: Keyspace, upTo _: Int) -> Int { 0 }
    package var attachedLease: String? { nil }
    package var administeredNamespaces: [String] { [] }
    package static var emptyOutput: Output? { nil }
    package var waitsFor: RowKey? { nil }
}

/// An action that always requires a permission. The action's HTTP route checks the same permission.
package protocol AuthorizedAction: Action {
    /// The permission required on the action's main resource. An action that needs further or state-dependent
    /// permissions also implements ``Action/requiredPermissions(in:by:)``.
    var permission: RequiredPermission { get }
}

extension AuthorizedAction {
    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        [permission]
    }
}

/// The result of an action.
package protocol ActionResult: BinaryCodable, Equatable {
    /// The code that identifies the result type in the binary encoding. An enum result may use a code with
    /// only the first (family) byte, and then encodes its case number itself.
    static var code: ActionCode { get }
    /// Whether a resource was created.
    var isNew: Bool { get }
    /// Whether a request to receive messages, or to claim tasks or job parts, found none.
    var isEmpty: Bool { get }
    /// Whether the request is now waiting. Its final outcome comes later, as
    /// ``Coordination/Notification/settled(_:_:)``.
    var isWaiting: Bool { get }
    /// The result wrapped as an outcome: ``CoordinationOutcome/done(_:)``, unless `CoordinationOutcome` has a
    /// dedicated case for this result type.
    var outcome: CoordinationOutcome { get }
}

extension ActionResult {
    package var isNew: Bool { false }
    package var isEmpty: Bool { false }
    package var isWaiting: Bool { false }
    package var outcome: CoordinationOutcome { .done(AnyResult(self)) }
}

/// The first two bytes of an encoded action or result. Codes must never be reused.
package struct ActionCode: Hashable, Sendable {
    /// The code's first byte, which identifies the resource kind, such as queues or locks.
    package let family: UInt8
    package let number: UInt8
    package init(_ family: UInt8, _ number: UInt8 = 0) { (self.family, self.number) = (family, number) }

    func encode(into writer: inout ByteWriter) {
        writer.byte(family)
        if number > 0 { writer.byte(number) }
    }
}

/// A type-erased action.
public struct AnyAction: Sendable, Equatable, CustomStringConvertible {
    package let value: any Action
    package init(_ value: any Action) { self.value = value }

    /// Compares the encoded actions.
    public static func == (a: AnyAction, b: AnyAction) -> Bool { a.bytes == b.bytes }
    /// The action's name and fields.
    public var description: String { "\(value)" }

    private var bytes: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.take()
    }

    func encode(into writer: inout ByteWriter) {
        type(of: value).code.encode(into: &writer)
        value.encode(into: &writer)
    }

    /// Decodes an action whose first code byte, `family`, has already been read.
    init(family: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let type = ActionTable.actions[ActionCode(family, try reader.byte())] else { throw .malformed }
        value = try type.init(reading: &reader)
    }
}

/// A type-erased action result.
public struct AnyResult: Sendable, Equatable, CustomStringConvertible {
    package let value: any ActionResult
    package init(_ value: any ActionResult) { self.value = value }

    /// Compares the wrapped results.
    public static func == (a: AnyResult, b: AnyResult) -> Bool { a.value.equals(b.value) }
    /// The result's type name and fields.
    public var description: String { "\(value)" }

    func encode(into writer: inout ByteWriter) {
        type(of: value).code.encode(into: &writer)
        value.encode(into: &writer)
    }

    /// Decodes a result whose first code byte, `family`, has already been read.
    init(family: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        if let type = ActionTable.results[ActionCode(family)] {
            value = try type.init(reading: &reader)
            return
        }
        guard let type = ActionTable.results[ActionCode(family, try reader.byte())] else { throw .malformed }
        value = try type.init(reading: &reader)
    }
}

extension ActionResult {
    fileprivate func equals(_ other: any ActionResult) -> Bool { self == other as? Self }
}

/// The registry of action and result types by code.
enum ActionTable {
    private static let families: [[any Action.Type]] = [
        [ApplyKeyOperations.self, CreateSession.self],
        [TrimRequestOutcomes.self, ChangeShard.self],
        LeaseActions.all, LockActions.all, QueueActions.all, BarrierActions.all, GroupActions.all,
        TaskActions.all, JobActions.all, ParticipantActions.all, MemberActions.all, AccessActions.all,
        TopicActions.all, ServiceActions.all, [GrantGrace.self, RenewWaiters.self, SuspendWaiter.self],
        NamespaceActions.all, InboxActions.all,
        IdentityActions.all,
        [AccessTransaction.self],
        RevocationActions.all,
        [IdentifyHistory.self, RecordClockStep.self, SetCacheBudget.self, FreeHistory.self],
        [BranchBackups.self, SetBackups.self, IdentifyBackupLocation.self],
        [
            ApplyRangeTransaction.self, CompactBelow.self, EditAccess.self, PublishEtcdURL.self,
            ImportKeys.self,
        ],
    ]
    private static let all = families.flatMap { $0 }

    static let actions = Dictionary(uniqueKeysWithValues: all.map { ($0.code, $0) })
    static let results = Dictionary(all.map { result(of: $0) }) { first, _ in first }

    private static func result<A: Action>(of _: A.Type) -> (ActionCode, any ActionResult.Type) {
        (A.Output.code, A.Output.self)
    }
}

extension Keyspace {
    mutating func apply(_ action: some Action, for request: RequestID) -> Outcome {
        do {
            return .done(try action.apply(in: &self, for: request))
        } catch {
            return .rejected(error)
        }
    }
}

extension Outcome {
    /// Wraps an action's result.
    package static func done(_ result: any ActionResult) -> Outcome { .coordinated(result.outcome) }

    /// Returns the action's result if it has this type.
    package func output<Result: ActionResult>(_: Result.Type = Result.self) -> Result? {
        guard case .coordinated(let outcome) = self else { return nil }
        return outcome.result as? Result
    }
}

extension CoordinationOutcome {
    /// The result of an action, or nil for the outcome of another command.
    var result: (any ActionResult)? {
        switch self {
        case .done(let result): result.value
        case .lease(let result): result
        case .lock(let result): result
        case .task(let result): result
        case .job(let result): result
        case .participant(let result): result
        case .timers, .abandoned, .historyBounds, .agreedLevel, .request, .announced: nil
        }
    }
}

extension Operation {
    /// Wraps an action in an operation.
    package static func act(_ action: any Action) -> Operation { .coordinate(.act(AnyAction(action))) }

    /// The action that this operation wraps, or nil if it is not an action. An action inside a `fenced`
    /// operation is not returned.
    package var action: (any Action)? {
        if case .coordinate(let command) = self { command.action } else { nil }
    }
}
