// The JSON results of a job's parts, and the functions that combine them. Results are kept as they were sent,
// so that no number loses precision.

import JSON
import Store

/// A part's result as it was sent, without surrounding white space.
struct PartResult {
    let part: UInt32
    let json: [UInt8]

    /// Validates a worker's result and returns its JSON type and the trimmed value.
    static func read(_ body: [UInt8]) throws(JSONError) -> (kind: ResultKind, json: [UInt8]) {
        var reader = try JSONReader(body)
        let next = try reader.peek()
        let json = try reader.raw()
        try reader.finish()
        let kind: ResultKind =
            switch next {
            case .number: ExactNumber(json: json) == nil ? .other : .number
            case .string: .text
            case .array: .array
            case .object: .object
            case .bool, .null: .other
            }
        return (kind, json)
    }
}

extension Combination {
    /// Combines the results of a job with `count` parts. `results` must be in part order and not empty.
    func combine(_ results: [PartResult], of count: UInt32) throws(JSONError) -> [UInt8] {
        switch self {
        case .sum:
            var sum = ExactSum()
            for result in results { ExactNumber(json: result.json).map { sum.add($0) } }
            return sum.json
        case .min: return Self.extreme(results, <)
        case .max: return Self.extreme(results, >)
        case .count: return Array("\(results.count { $0.json != Array("null".utf8) })".utf8)
        case .concat: return Self.joined(results)
        case .merge: return try Self.merged(results)
        case .vote: return try Self.mostFrequent(results)
        case .none:
            var json = JSONWriter()
            json.beginArray()
            var rest = results[...]
            for part in 0..<count {
                if rest.first?.part == part { json.raw(rest.removeFirst().json) } else { json.null() }
            }
            json.endArray()
            return json.take()
        }
    }

    /// Returns the first result that is smallest according to `comesBefore`.
    private static func extreme(
        _ results: [PartResult], _ comesBefore: (ExactNumber, ExactNumber) -> Bool
    ) -> [UInt8] {
        var best: (number: ExactNumber, json: [UInt8])?
        for result in results {
            guard let number = ExactNumber(json: result.json) else { continue }
            if best.map({ comesBefore(number, $0.number) }) ?? true { best = (number, result.json) }
        }
        return best?.json ?? Array("null".utf8)
    }

    /// Concatenates strings or arrays (a job never has both) by joining the bytes between their delimiters.
    private static func joined(_ results: [PartResult]) -> [UInt8] {
        guard results.first?.json.first == UInt8(ascii: "[") else {
            return [UInt8(ascii: "\"")] + results.flatMap { $0.json.dropFirst().dropLast() }
                + [UInt8(ascii: "\"")]
        }
        var json = JSONWriter()
        json.beginArray()
        for result in results {
            let elements = result.json.dropFirst().dropLast()
            if elements.contains(where: { !" \n\r\t".utf8.contains($0) }) { json.raw(elements) }
        }
        json.endArray()
        return json.take()
    }

    private static func merged(_ results: [PartResult]) throws(JSONError) -> [UInt8] {
        var members: [(name: String, value: [UInt8])] = []
        var indexByKey: [[UInt8]: Int] = [:]
        for result in results {
            var reader = try JSONReader(result.json)
            try reader.beginObject()
            while let name = try reader.nextName() {
                let value = try reader.raw()
                if let index = indexByKey.updateValue(members.count, forKey: Array(name.utf8)) {
                    indexByKey[Array(name.utf8)] = index
                    members[index].value = value
                } else {
                    members.append((name, value))
                }
            }
        }
        var json = JSONWriter()
        json.beginObject()
        for member in members {
            json.name(member.name)
            json.raw(member.value)
        }
        json.endObject()
        return json.take()
    }

    /// Returns the most frequent result; on a tie, the first.
    private static func mostFrequent(_ results: [PartResult]) throws(JSONError) -> [UInt8] {
        var candidates: [(votes: Int, json: [UInt8])] = []
        var indexByKey: [[UInt8]: Int] = [:]
        for result in results {
            var (reader, canonical) = (try JSONReader(result.json), JSONWriter())
            try write(&reader, canonicalTo: &canonical)
            let key = canonical.take()
            if let index = indexByKey[key] {
                candidates[index].votes += 1
            } else {
                indexByKey[key] = candidates.count
                candidates.append((1, result.json))
            }
        }
        let maximum = candidates.map(\.votes).max()
        return candidates.first { $0.votes == maximum }?.json ?? Array("null".utf8)
    }

    /// Writes a value in canonical form, so that equal values have equal bytes: 1.0 equals 1, members are
    /// sorted, and escapes are normalised.
    private static func write(
        _ reader: inout JSONReader, canonicalTo canonical: inout JSONWriter
    ) throws(JSONError) {
        switch try reader.peek() {
        case .object:
            var members: [(name: String, value: [UInt8])] = []
            try reader.beginObject()
            while let name = try reader.nextName() {
                var value = JSONWriter()
                try write(&reader, canonicalTo: &value)
                members.append((name, value.take()))
            }
            canonical.beginObject()
            for member in members.sorted(by: { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }) {
                canonical.name(member.name)
                canonical.raw(member.value)
            }
            canonical.endObject()
        case .array:
            canonical.beginArray()
            try reader.beginArray()
            while try reader.nextElement() { try write(&reader, canonicalTo: &canonical) }
            canonical.endArray()
        case .string: canonical.string(try reader.string())
        case .number:
            let text = try reader.raw()
            guard let number = ExactNumber(json: text) else { return canonical.raw(text) }
            let digits = number.digits.map { $0 + UInt8(ascii: "0") }
            canonical.raw(
                (number.isNegative ? Array("-".utf8) : []) + digits + Array("e\(number.exponent)".utf8))
        case .bool, .null:
            canonical.raw(try reader.raw())
        }
    }
}
