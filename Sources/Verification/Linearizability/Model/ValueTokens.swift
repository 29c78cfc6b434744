/// Prunes a single-key search: a value that an operation has yet to observe must not be overwritten if no
/// remaining operation can write it again.
///
/// For each value, it counts the operations that require it and those that can produce it. When values are
/// written only once, this rejects most orders at the first wrong step.
struct ValueTokens {
    /// The token (integer ID) that stands for any value that is not tracked.
    static let none = -1

    /// For each completed operation, the id of the value that the key must have before it (`needs`) and of
    /// the value that it writes (`produces`).
    private(set) var needs: [Int]
    private(set) var produces: [Int]
    /// For each operation with an unknown outcome, the id of the value that it would write.
    private(set) var mayProduce: [Int]
    private(set) var count = 1

    private var codes: [Value: Int] = [:]
    private static let absent = 0

    init(required: [KeyPart], optional: [KeyPart]) {
        needs = []
        produces = []
        mayProduce = []
        // An increment with an unknown outcome can produce any number, so numeric values are not tracked if
        // the history has such an increment.
        let isOpen = optional.contains { if case .increment = $0.action { true } else { false } }
        for part in required { needs.append(code(ValueTokens.requiredContent(part), isOpen)) }
        for part in required { produces.append(token(of: ValueTokens.producedContent(part))) }
        for part in optional { mayProduce.append(token(of: ValueTokens.producedContent(part))) }
    }

    /// Returns the integer ID of a value, or `none` if no operation needs to observe that value.
    func token(of value: Value?) -> Int {
        token(of: value.map { .value($0) } ?? .absent)
    }

    private enum Content {
        case uncertain
        case absent
        case value(Value)
    }

    private mutating func code(_ content: Content, _ isOpen: Bool) -> Int {
        guard case .value(let value) = content else { return token(of: content) }
        if value == .unseen || (isOpen && value.isNumber) { return ValueTokens.none }
        if let code = codes[value] { return code }
        codes[value] = count
        count += 1
        return count - 1
    }

    private func token(of content: Content) -> Int {
        switch content {
        case .uncertain: ValueTokens.none
        case .absent: ValueTokens.absent
        case .value(let value): codes[value] ?? ValueTokens.none
        }
    }

    /// Returns the content that the key must have before the operation.
    private static func requiredContent(_ part: KeyPart) -> Content {
        switch (part.action, part.result) {
        case (_, .absent), (_, .done(_, existed: false)): .absent
        case (_, .present(let seen)): seen.value.map { .value($0) } ?? .uncertain
        case (.put(_, .value(let value)), .done), (.delete(.value(let value), _), .done): .value(value)
        default: .uncertain
        }
    }

    /// Returns the key's content after an operation that changes it.
    private static func producedContent(_ part: KeyPart) -> Content {
        switch (part.action, part.result) {
        case (.put(let value, _), .done), (.put(let value, _), .unknown): .value(value)
        case (.delete, .done), (.delete, .unknown): .absent
        case (.increment, .done(let seen, _)): seen.value.map { .value($0) } ?? .uncertain
        default: .uncertain
        }
    }
}
