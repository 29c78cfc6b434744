// Whatever is done to the agreed state besides keys and values is a value of its own, which says what it
// needs, does it, and says what it gives. `ActionTable` lists them all.

package import Primitives

/// Something that can be done to the agreed state. In the log it stands as its code and its fields.
package protocol Action: Fielded {
    associatedtype Given: ActionResult
    static var code: ActionCode { get }
    /// Whether it adds to what is stored: then it is refused by a node without room, before it is proposed.
    static var needsRoom: Bool { get }
    /// Whether leases may end by it, and many keys with them.
    static var endsLeases: Bool { get }
    /// Not before the cluster has agreed on this level is it proposed.
    static var leastLevel: FormatLevel { get }
    /// The rights that somebody needs for it; nil: it is for everybody.
    func needs(in state: Keyspace, by judge: Judge) -> [Need]?
    /// Whether it can grow the state although it is accepted when memory is full.
    func usesReserve(in state: Keyspace) -> Bool
    /// An estimate of the bytes that it adds to the state.
    var storedBytes: Int { get }
    /// The existing lease that it attaches something to, which the caller must be allowed to use.
    var attachedLease: String? { get }
    /// Changes the state, or nothing if it throws.
    func carryOut(in state: inout Keyspace, for request: RequestID) throws(Refusal) -> Given
    /// What it gives while there is nothing, if a request may wait until there is something: it is tried
    /// again whenever the row that it ``waitsFor`` has changed.
    static var nothing: Given? { get }
    var waitsFor: RowKey? { get }
}

extension Action {
    package static var needsRoom: Bool { false }
    package static var endsLeases: Bool { false }
    package static var leastLevel: FormatLevel { .first }
    package func usesReserve(in _: Keyspace) -> Bool { false }
    package var storedBytes: Int { CoordinationCommand.act(AnyAction(self)).estimatedRowBytes }
    package var attachedLease: String? { nil }
    package static var nothing: Given? { nil }
    package var waitsFor: RowKey? { nil }
}

/// An action that always requires a permission. Its route takes the permission from here.
package protocol AuthorizedAction: Action {
    /// The permission for the action's own resource. An action that touches further resources, or whose
    /// resource depends on the state, also implements ``Action/needs(in:by:)`` in terms of this.
    var permission: Need { get }
}

extension AuthorizedAction {
    package func needs(in _: Keyspace, by _: Judge) -> [Need]? { [permission] }
}

/// What came of an action.
package protocol ActionResult: Coded, Equatable {
    /// One without a number is that of several results, which begin with theirs.
    static var code: ActionCode { get }
    /// Whether something new was made.
    var isNew: Bool { get }
    /// Whether it gave nothing yet.
    var isEmpty: Bool { get }
    /// Whether the request waits in the state now: its end comes later, as
    /// ``Coordination/News/settled(_:_:)``.
    var isWaiting: Bool { get }
    /// The result as an outcome: ``CoordinationOutcome/done(_:)``, unless its type has a case of its own.
    var outcome: CoordinationOutcome { get }
}

extension ActionResult {
    package var isNew: Bool { false }
    package var isEmpty: Bool { false }
    package var isWaiting: Bool { false }
    package var outcome: CoordinationOutcome { .done(AnyResult(self)) }
}

/// The first two bytes of an action, or of what came of one. They are never given to another one.
package struct ActionCode: Hashable, Sendable {
    /// The kind of thing that it is about.
    package let family: UInt8
    package let number: UInt8
    package init(_ family: UInt8, _ number: UInt8 = 0) { (self.family, self.number) = (family, number) }

    func encode(into writer: inout ByteWriter) {
        writer.byte(family)
        if number > 0 { writer.byte(number) }
    }
}

/// An action of any kind.
public struct AnyAction: Sendable, Equatable, CustomStringConvertible {
    package let value: any Action
    package init(_ value: any Action) { self.value = value }

    /// Whether they are the same in the log.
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

    /// Reads what follows the family.
    init(family: UInt8, reading reader: inout ByteReader) throws(ByteReaderError) {
        guard let type = ActionTable.actions[ActionCode(family, try reader.byte())] else { throw .malformed }
        value = try type.init(reading: &reader)
    }
}

/// What came of an action of any kind.
public struct AnyResult: Sendable, Equatable, CustomStringConvertible {
    package let value: any ActionResult
    package init(_ value: any ActionResult) { self.value = value }

    /// Whether they are the same for whoever asks again.
    public static func == (a: AnyResult, b: AnyResult) -> Bool { a.value.equals(b.value) }
    /// Its name and fields.
    public var description: String { "\(value)" }

    func encode(into writer: inout ByteWriter) {
        type(of: value).code.encode(into: &writer)
        value.encode(into: &writer)
    }

    /// Reads what follows the family.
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

/// All actions by their codes.
enum ActionTable {
    private static let families: [[any Action.Type]] = [
        LeaseActions.all, LockActions.all, QueueActions.all, BarrierActions.all, GroupActions.all,
        TaskActions.all, JobActions.all, ParticipantActions.all, MemberActions.all, AccessActions.all,
        [IdentifyHistory.self, SetCacheBudget.self],
    ]
    private static let all = families.flatMap { $0 }

    static let actions = Dictionary(uniqueKeysWithValues: all.map { ($0.code, $0) })
    static let results = Dictionary(all.map { result(of: $0) }) { first, _ in first }

    private static func result<A: Action>(of _: A.Type) -> (ActionCode, any ActionResult.Type) {
        (A.Given.code, A.Given.self)
    }
}

extension Keyspace {
    mutating func carryOut(_ action: some Action, for request: RequestID) -> Outcome {
        do {
            return .done(try action.carryOut(in: &self, for: request))
        } catch {
            return .refused(error)
        }
    }
}

extension Outcome {
    /// What came of an action.
    package static func done(_ result: any ActionResult) -> Outcome { .coordinated(result.outcome) }

    /// What came of an action, if it was of this kind.
    package func given<Result: ActionResult>(_: Result.Type = Result.self) -> Result? {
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
        case .seat(let result): result
        case .task(let result): result
        case .job(let result): result
        case .participant(let result): result
        case .timers, .abandoned, .historyBounds, .agreedLevel, .request, .announced: nil
        }
    }
}

extension Operation {
    /// An action as an operation of a command.
    package static func act(_ action: any Action) -> Operation { .coordinate(.act(AnyAction(action))) }

    /// The action that this operation is, or nil. Does not look behind fences.
    package var action: (any Action)? {
        if case .coordinate(.act(let action)) = self { action.value } else { nil }
    }
}
