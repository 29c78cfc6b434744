import CLISupport
import Primitives

/// The type of a field. It decides what a scalar means; the rules for the values are the server's.
indirect enum Schema {
    case text
    case integer
    /// A number of bytes, which may have a unit.
    case size
    case flag
    case any
    case list(Schema)
    /// A mapping with arbitrary names.
    case dictionary(Schema)
    case object(KeyValuePairs<String, Schema>)

    var fieldNames: [String] { if case .object(let fields) = self { fields.map(\.key) } else { [] } }

    /// Returns the value as the API takes it. Fields that are null are left out.
    func convert(_ tree: Tree, _ subject: String) throws -> Tree {
        func require<Value>(_ value: Value?, _ expected: String) throws -> Value {
            guard let value else { throw tree.location.failure("\(subject) must be \(expected)") }
            return value
        }
        let content: Tree.Content
        switch self {
        case .any: return tree
        case .text:
            // This is also how `color: #fff` arrives.
            guard tree.plainText != "" else {
                throw tree.location.failure("\(subject) has no value; quote an empty text, or one with #")
            }
            content = .string(try require(tree.isNull && tree.location.isJSON ? nil : tree.text, "text"))
        case .integer: content = .plain("\(try require(tree.integer, "a whole number without quotes"))")
        case .size:
            let bytes: Int? = tree.text.flatMap { parseByteCount(Array($0.utf8)) }
            content = .plain("\(try require(bytes, "a size such as 4096 or 64MiB"))")
        case .flag:
            content = .plain(
                "\(try require(tree.plainText.flatMap { Bool($0.lowercased()) }, "true or false"))")
        case .list(let element):
            guard case .list = tree.content else { throw tree.location.failure("\(subject) must be a list") }
            content = .list(try tree.elements.map { try element.convert($0, "an element of \(subject)") })
        case .dictionary(let value): content = .mapping(try tree.mapping(subject).map(value.convert))
        case .object(let fields):
            content = .mapping(
                try tree.mapping(subject).compactMap { member in
                    guard let schema = fields.first(where: { $0.key == member.name })?.value else {
                        throw member.unknown(in: subject, among: fieldNames)
                    }
                    // `deny: null` must not turn a denial into a grant.
                    if case .flag = schema { return try schema.convert(member) }
                    // An empty value is more likely a template's unset variable than a wish for the default.
                    return member.value.isNull && member.value.text != "" ? nil : try schema.convert(member)
                })
        }
        return Tree(content, at: tree.location)
    }

    private func convert(_ member: Tree.Member) throws -> Tree.Member {
        Tree.Member(
            name: member.name, value: try convert(member.value, "'\(member.name)'"), location: member.location
        )
    }
}

extension Tree {
    /// Returns the members of what must be a mapping or empty.
    func mapping(_ subject: String) throws -> [Member] {
        if case .mapping(let members) = content { return members }
        guard isNull else { throw location.failure("\(subject) must be a mapping of names to values") }
        return []
    }
}

extension Tree.Member {
    func unknown(in subject: String, among names: [String]) -> CommandFailure {
        let advice: String =
            name.hasPrefix("password") || name.hasSuffix("secret")
            ? "these files take no secrets"
            : closestMatch(to: name, among: names).map { "did you mean \($0)?" }
                ?? "the fields are \(names.joined(separator: ", "))"
        return location.failure("unknown field '\(name)' in \(subject); \(advice)")
    }
}
