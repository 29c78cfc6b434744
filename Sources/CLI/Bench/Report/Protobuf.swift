import Primitives

/// A protobuf message with the two wire types that these calls use: varints and length-delimited fields.
struct Protobuf {
    typealias Field = (number: UInt64, value: UInt64, bytes: ArraySlice<UInt8>)

    /// The fields of an encoded message, up to the first invalid one.
    struct Fields: Sequence, IteratorProtocol {
        private var reader: ByteReader

        init(_ message: ArraySlice<UInt8>) { reader = ByteReader(message) }

        mutating func next() -> Field? {
            guard let tag = try? reader.varint() else { return nil }
            if tag & 7 == 0, let value = try? reader.varint() { return (tag >> 3, value, []) }
            if tag & 7 == 2, let bytes = try? reader.sized() { return (tag >> 3, 0, bytes) }
            return nil
        }
    }

    private var writer = ByteWriter(capacity: 512)

    /// Returns the first field with this number in an encoded message.
    static func field(_ number: UInt64, in message: ArraySlice<UInt8>?) -> Field? {
        Fields(message ?? []).first { $0.number == number }
    }

    consuming func number(_ field: UInt64, _ value: UInt64) -> Protobuf {
        writer.varint(field << 3)
        writer.varint(value)
        return self
    }

    consuming func bytes(_ field: UInt64, _ value: [UInt8]) -> Protobuf {
        writer.varint(field << 3 | 2)
        writer.sized(value)
        return self
    }

    consuming func text(_ field: UInt64, _ value: String) -> Protobuf { bytes(field, Array(value.utf8)) }
    consuming func message(_ field: UInt64, _ value: Protobuf) -> Protobuf {
        bytes(field, value.writer.bytes)
    }

    /// The message with gRPC's prefix: a compression flag and a big-endian length.
    var framed: [UInt8] {
        var frame = ByteWriter(capacity: 5 + writer.count)
        frame.byte(0)
        frame.fixed(UInt32(writer.count).byteSwapped)
        frame.raw(writer.bytes)
        return frame.take()
    }

    /// The first message of a gRPC stream; nil if it is incomplete.
    static func firstMessage(in stream: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        let length = stream.dropFirst().prefix(4).reduce(0) { $0 << 8 | Int($1) }
        return stream.count >= 5 + length ? stream.dropFirst(5).prefix(length) : nil
    }
}
