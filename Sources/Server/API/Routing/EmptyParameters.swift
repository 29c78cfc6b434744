// An empty parameter usually comes from an unset variable, so it must not mean "all", "none" or "true".

import HTTP

extension Parameter {
    /// Whether the value is a comma-separated list.
    var isList: Bool {
        switch self {
        case .kinds, .labels, .fence, .tag, .exclude, .status, .algorithm: true
        default: false
        }
    }
}

extension RouteEntry {
    /// Whether a value, or an item of a list, is empty although that is no value of the parameter.
    func lacksValue(_ name: Parameter, _ value: [UInt8], hasEqualsSign: Bool) -> Bool {
        guard value.isEmpty else { return name.isList && Self.hasEmptyItem(value) }
        switch name {
        // Text to store.
        case .value, .note, .reason: return false
        case .meta where method == .post: return false
        case .prefix: return method != .get
        // Some URL builders can only write `keys=`, but `all=` must not delete everything.
        default: return !isFlag(name) || hasEqualsSign && method != .get
        }
    }

    func isFlag(_ name: Parameter) -> Bool {
        // Deriving a schema from an action's fields is slow, so that comes last.
        switch (documentation.schemaOverrides[name] ?? name.usualSchema ?? schema(of: name))?.kind {
        case .flag, .boolean: true
        default: false
        }
    }

    private static func hasEmptyItem(_ list: [UInt8]) -> Bool {
        let comma: UInt8 = UInt8(ascii: ",")
        var previous: UInt8 = comma
        for byte in list {
            if byte == comma, previous == comma { return true }
            previous = byte
        }
        return previous == comma
    }
}

extension Problem {
    init(empty name: Parameter, _ value: [UInt8], on route: RouteEntry) {
        let fault: String = value.isEmpty ? "is empty" : "has an empty item: '\(readable(value))'"
        let advice: String = route.isFlag(name) ? "; write \(name.rawValue)=true or false" : ""
        self = Problem(.badRequest, "\(name.rawValue) \(fault)\(advice)")
            .with("parameter", .text(name.rawValue))
    }
}
