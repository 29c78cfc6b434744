// Human-readable descriptions of operations and bytes.

/// Returns `readable(bytes)` in double quotes.
func quoted(_ bytes: [UInt8], limit: Int = 24) -> String { "\"" + readable(bytes, limit: limit) + "\"" }

/// Returns bytes as text, truncating long input and escaping unprintable characters.
func readable(_ bytes: [UInt8], limit: Int = 40) -> String {
    var text = ""
    if let string = String(validating: bytes, as: UTF8.self) {
        for scalar in string.unicodeScalars.prefix(limit) {
            switch scalar {
            case "\n": text += "\\n"
            case "\"", "\\": text += "\\" + String(scalar)
            case _ where scalar.value < 32 || (127..<160).contains(scalar.value):
                text += "\\x" + String(scalar.value + 256, radix: 16).dropFirst()
            default: text.unicodeScalars.append(scalar)
            }
        }
        return string.unicodeScalars.count > limit ? text + "…(\(bytes.count) bytes)" : text
    }
    for byte in bytes.prefix(limit) {
        text +=
            (32..<127).contains(byte) && byte != 92 && byte != 34
            ? String(UnicodeScalar(byte)) : "\\x" + String(UInt16(byte) + 256, radix: 16).dropFirst()
    }
    return bytes.count > limit ? text + "…(\(bytes.count) bytes)" : text
}

extension HistoryOperation {
    /// A description of the request, such as `put a = "1" if at revision 5`.
    public var requestDescription: String {
        switch action {
        case .get(let key, let freshness): "get \(readable(key))\(freshness.summary)"
        case .list(let selection, let freshness): "list \(selection.summary)\(freshness.summary)"
        case .put(let key, let value, let condition):
            "put \(readable(key)) = \(quoted(value))\(condition.map(\.summary) ?? "")"
        case .delete(let key, let condition, let mustExist):
            "delete \(readable(key))\(condition.map(\.summary) ?? "")\(mustExist ? ", which must exist" : "")"
        case .deleteRange(let selection): "delete all of \(selection.summary)"
        case .increment(let key, let by): "add \(by) to \(readable(key))"
        case .batch(let puts, let createOnly):
            (createOnly ? "create " : "put ")
                + puts.map { "\(readable($0.key)) = \(quoted($0.value))" }.joined(separator: ", ")
        case .transaction(let transaction, let isDry): (isDry ? "dry run: " : "") + transaction.summary
        }
    }

    /// A description of the outcome, such as `"1" (revision 5, version 2)`.
    public var outcomeDescription: String {
        switch outcome {
        case .ok(let response, let revision):
            response.summary + (revision.map { " [store at \($0)]" } ?? "")
        case .failed(let reason): "not applied" + (reason.isEmpty ? "" : ": \(reason)")
        case .unknown(let reason): "outcome unknown" + (reason.isEmpty ? "" : ": \(reason)")
        }
    }
}

extension HistoryOperation.Consistency {
    fileprivate var summary: String {
        switch self {
        case .linearizable: ""
        case .stale: ", may be stale"
        case .at(let revision): " at revision \(revision)"
        }
    }
}

extension HistoryOperation.Condition {
    fileprivate var summary: String {
        switch self {
        case .revision(let revision): " if at revision \(revision)"
        case .absent: " if absent"
        case .exists: " if it exists"
        case .value(let value): " if \(quoted(value))"
        }
    }
}

extension KeySelection {
    fileprivate var summary: String {
        switch self {
        case .prefix(let prefix): prefix.isEmpty ? "all keys" : "\(readable(prefix))*"
        case .range(let start, let end): "\(readable(start)) to \(end.map { readable($0) } ?? "the end")"
        }
    }
}

extension HistoryOperation.Response {
    fileprivate var summary: String {
        switch self {
        case .absent: return "no such key"
        case .found(let observed): return observed.summary
        case .items(let items):
            if items.isEmpty { return "no keys" }
            return items.map { "\(readable($0.key)) = \($0.observed.summary)" }.joined(separator: "; ")
        case .written(let revision, _, let version):
            return "done" + details([revision.map { "revision \($0)" }, version.map { "version \($0)" }])
        case .deleted(let count, let revision):
            return "\(count) deleted" + details([revision.map { "revision \($0)" }])
        case .incremented(let sum, let revision, let version):
            return "\(sum)" + details([revision.map { "revision \($0)" }, version.map { "version \($0)" }])
        case .batch(let results):
            return results.map { result in
                switch result {
                case .exists: "existed"
                case .written(let revision): "done" + details([revision.map { "revision \($0)" }])
                }
            }.joined(separator: "; ")
        case .rejected(.condition(.unreported)): return "rejected: the condition failed"
        case .rejected(.condition(.absent)): return "rejected: the key does not exist"
        case .rejected(.condition(.revision(let revision))):
            return "rejected: the key is at revision \(revision)"
        case .rejected(.notFound): return "rejected: no such key"
        case .rejected(.notAnInteger): return "rejected: not an integer"
        case .rejected(.overflow): return "rejected: the sum overflows"
        case .rejected(.conditions(let failed)):
            return "rejected: " + failed.summary(or: "conditions do not hold")
        case .rejected(.step(let index, .notAnInteger)):
            return "rejected: not an integer at step \(index.summary)"
        case .rejected(.step(let index, .overflow)):
            return "rejected: the sum overflows at step \(index.summary)"
        case .transaction(let response, let revision):
            return response.summary + details([revision.map { "revision \($0)" }])
        }
    }
}

extension HistoryOperation.Transaction {
    /// A description of the transaction, such as `if a = "1" then [put a = "2"] else [get a]`.
    public var summary: String {
        let request =
            conditions.isEmpty ? "" : "if " + conditions.map(\.summary).joined(separator: ", ") + " "
        return request + "then [" + then.map(\.summary).joined(separator: "; ") + "]"
            + (otherwise.map { " else [" + $0.map(\.summary).joined(separator: "; ") + "]" } ?? "")
    }
}

extension HistoryOperation.TransactionResponse {
    /// A description of the results, such as `[done (version 2); "1"]`.
    public var summary: String {
        (succeeded ? "" : failed.summary(or: "conditions do not hold") + ": ")
            + "[" + results.map(\.summary).joined(separator: "; ") + "]"
    }
}

extension HistoryOperation.Transaction.Condition {
    fileprivate var summary: String {
        switch self {
        case .value(let key, let relation, let value):
            "\(readable(key)) \(relation.rawValue) \(quoted(value))"
        case .number(let key, let property, let relation, let number):
            "\(property.rawValue) of \(readable(key)) \(relation.rawValue) \(number)"
        case .count(let selection, let relation, let number):
            "count of \(selection.summary) \(relation.rawValue) \(number)"
        }
    }
}

extension HistoryOperation.Transaction.Step {
    fileprivate var summary: String {
        switch self {
        case .put(let key, let value): "put \(readable(key)) = \(quoted(value))"
        case .delete(let key): "delete \(readable(key))"
        case .deleteRange(let selection): "delete all of \(selection.summary)"
        case .increment(let key, let by): "add \(by) to \(readable(key))"
        case .get(let key): "get \(readable(key))"
        case .list(let selection, let limit): "list \(limit) of \(selection.summary)"
        case .transaction(let nested): nested.summary
        }
    }
}

extension [HistoryOperation.FailedCondition] {
    /// Describes the failed conditions, or returns `other` if none were reported.
    fileprivate func summary(or other: String) -> String {
        if isEmpty { return other }
        return map { failed in
            "condition \(failed.index) does not hold"
                + details([
                    failed.found.map { "found \($0)" }, failed.revision.map { "at revision \($0)" },
                ])
        }.joined(separator: ", ")
    }
}

extension [Int] {
    fileprivate var summary: String { map(String.init).joined(separator: ".") }
}

extension HistoryOperation.ObservedValue {
    fileprivate var summary: String {
        (value.map { quoted($0) } ?? "there")
            + details([revision.map { "revision \($0)" }, version.map { "version \($0)" }])
    }
}

private func details(_ parts: [String?]) -> String {
    let reported = parts.compactMap { $0 }
    return reported.isEmpty ? "" : " (\(reported.joined(separator: ", ")))"
}
