// Flags, and the fields whose presence they mark. They let a layout grow while older values keep their bytes.

import Primitives

extension FieldVisitor {
    /// Visits flags that share a byte, from its lowest bit. A decoder rejects any other bit.
    mutating func flags(_ a: inout Bool, _ b: inout Bool, _ c: inout Bool, _ d: inout Bool) throws(Failure) {
        var bits: UInt8 = a ? 1 : 0
        if b { bits |= 2 }
        if c { bits |= 4 }
        if d { bits |= 8 }
        try hidden(&bits)
        try check(bits < 16)
        (a, b) = (bits & 1 != 0, bits & 2 != 0)
        (c, d) = (bits & 4 != 0, bits & 8 != 0)
    }

    mutating func flags(_ a: inout Bool, _ b: inout Bool, _ c: inout Bool) throws(Failure) {
        var unknown: Bool = false
        try flags(&a, &b, &c, &unknown)
        try check(!unknown)
    }

    mutating func flags(_ a: inout Bool, _ b: inout Bool) throws(Failure) {
        var unknown: Bool = false
        try flags(&a, &b, &unknown)
        try check(!unknown)
    }

    /// Visits an optional that has no flag of its own, because an earlier field says whether it is present.
    mutating func hidden<Value: BinaryCodable>(_ value: inout Value?, if isPresent: Bool) throws(Failure) {
        guard isPresent else { return }
        var present: Present<Value> = Present(value)
        try hidden(&present)
        value = present.value
    }
}

/// An optional that is encoded as its bare value. Unlike that value, it needs no default for a decoder.
private struct Present<Value: BinaryCodable>: BinaryCodable {
    let value: Value?

    init(_ value: Value?) { self.value = value }
    func encode(into writer: inout ByteWriter) { value?.encode(into: &writer) }
    init(reading reader: inout ByteReader) throws(ByteReaderError) { value = try Value(reading: &reader) }
}

extension FieldVisitor {
    /// Visits a flag, and a field that a later format level has added. A second bit in the flag's byte marks
    /// the field as present, so the encoding is unchanged while the field has its default value.
    mutating func hidden<Value: BinaryCodable & Equatable>(
        _ flag: inout Bool, extendedBy value: inout Value, unless absent: Value
    ) throws(Failure) {
        var unused: Bool = false
        try hidden(&flag, extendedBy: &value, unless: absent, and: &unused, unless: false)
        try check(!unused, "", "has unknown flags")
    }

    /// The same for an optional text, whose encoding begins with such a flag.
    mutating func hidden<Value: BinaryCodable & Equatable>(
        _ text: inout String?, extendedBy value: inout Value, unless absent: Value
    ) throws(Failure) {
        var isPresent: Bool = text != nil
        var content: String = text ?? ""
        try hidden(&isPresent, extendedBy: &value, unless: absent)
        if isPresent { try hidden(&content) }
        text = isPresent ? content : nil
    }

    /// The same for a flag with a further field, which a third bit marks.
    mutating func hidden<First: BinaryCodable & Equatable, Second: BinaryCodable & Equatable>(
        _ flag: inout Bool, extendedBy first: inout First, unless absentFirst: First,
        and second: inout Second, unless absentSecond: Second
    ) throws(Failure) {
        var hasFirst: Bool = first != absentFirst
        var hasSecond: Bool = second != absentSecond
        try flags(&flag, &hasFirst, &hasSecond)
        if hasFirst { try hidden(&first) }
        if hasSecond { try hidden(&second) }
    }
}
