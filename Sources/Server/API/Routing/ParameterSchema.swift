// The values that a parameter accepts. ParameterSchemaTests checks every schema against the handler.

import Primitives
import Store

/// The type, limits and default of a parameter.
package struct ParameterSchema: Equatable, Sendable {
    package enum Kind: Equatable, Sendable {
        /// May be given without a value.
        case flag
        /// A flag that earlier releases of the document typed as a boolean.
        case boolean
        case integer(ClosedRange<Int64>)
        /// A revision, or 0 for the beginning of history.
        case revision
        case text(bytes: ClosedRange<Int>?)
        case pattern(String)
        case choice([String])
        case instant
        /// In milliseconds. Values outside the range are rejected.
        case duration(ClosedRange<Int64>)
        /// In milliseconds. Longer values are reduced to the maximum.
        case cappedDuration(ClosedRange<Int64>)
    }

    package enum Presence: Sendable {
        case optional, required
        /// Required by the server, but published as optional. Declaring it would break generated clients.
        case requiredButUndeclared
    }

    package let kind: Kind
    package let presence: Presence
    package var defaultValue: String?

    init(_ kind: Kind, _ presence: Presence = .optional, default defaultValue: String? = nil) {
        (self.kind, self.presence, self.defaultValue) = (kind, presence, defaultValue)
    }

    var isDuration: Bool {
        switch kind {
        case .duration, .cappedDuration: true
        default: false
        }
    }

    /// Formats a duration in the largest unit that divides it.
    package static func format(_ milliseconds: Int64) -> String {
        if milliseconds == 0 { return "0s" }
        let units: [(name: String, size: Int64)] = [
            ("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000),
        ]
        let unit = units.first { milliseconds % $0.size == 0 } ?? ("ms", 1)
        return "\(milliseconds / unit.size)\(unit.name)"
    }
}

/// Derives schemas from the fields of an action, by the same rules with which the server parses them.
struct FieldSchemas: FieldVisitor {
    typealias Failure = Never

    private(set) var schemas: [String: ParameterSchema] = [:]

    init(of type: any FieldCodable.Type) {
        var blank = type.init()
        blank.fields(&self)
    }

    mutating func callAsFunction<Value: FieldValue>(
        _ name: String, _ value: inout Value, _ rule: FieldRule, _: String
    ) {
        let kind: ParameterSchema.Kind =
            switch (Value.fieldType, rule.kind) {
            case (_, .duration(let range)): .duration(rule.requestRange ?? range)
            case (.number, .number(let range)): .integer(range)
            case (.number, _): .integer(0...Int64.max)
            case (.flag, _): .flag
            case (.time, _): .instant
            case (_, .name): .text(bytes: 1...Store.Limits.nameBytes)
            case (_, .lease): .text(bytes: 1...Store.Limits.leaseIDBytes)
            case (_, .bytes(let range)): .text(bytes: range)
            default: Value.allowedValues.isEmpty ? .text(bytes: nil) : .choice(Value.allowedValues)
            }
        var schema = ParameterSchema(kind, rule.isRequired ? .required : .optional)
        // An initial value outside the rule means "not given".
        if !rule.isRequired, rule.allows(value.apiValue) {
            switch value.apiValue {
            case .number(let number):
                schema.defaultValue = schema.isDuration ? ParameterSchema.format(number) : "\(number)"
            case .text(let text) where !text.isEmpty: schema.defaultValue = text
            default: break
            }
        }
        schemas[name] = schema
    }

    func list(_: String, _: inout [some FieldCodable]) {}
    func hidden(_: inout some BinaryCodable) {}
    func check(_: Bool, _: String, _: String) {}
}
