/// An HTTP/2 request that is not a gRPC call.
public struct PlainRequest {
    /// The header fields in order, including pseudo-headers such as `:path`.
    public private(set) var fields: [(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>)] = []
    /// The complete body.
    public let body: [UInt8]

    /// `bytes` are those of a ``HeaderBlock``, followed by the body.
    init(_ bytes: [UInt8], fields positions: [HeaderBlock.Field]) {
        let head: [UInt8] = Array(bytes.prefix(positions.last?.valueEnd ?? 0))
        body = Array(bytes[head.count...])
        var start: Int = 0
        for field in positions {
            fields.append((head[start..<field.nameEnd], head[field.nameEnd..<field.valueEnd]))
            start = field.valueEnd
        }
    }
}

/// Collects a request's header fields until it is known to be a gRPC call. Its buffers are reused, so that
/// those calls allocate nothing for it.
struct HeaderBlock {
    struct Field {
        let nameEnd: Int
        let valueEnd: Int
    }

    private static let maxBytes: Int = 48 << 10
    private static let maxFields: Int = 100

    private(set) var bytes: [UInt8] = []
    private(set) var fields: [Field] = []
    private(set) var isTooLarge: Bool = false

    mutating func append(_ name: UnsafeBufferPointer<UInt8>, _ value: UnsafeBufferPointer<UInt8>) {
        let end: Int = bytes.count + name.count + value.count
        guard end <= Self.maxBytes, fields.count < Self.maxFields else { return isTooLarge = true }
        fields.append(Field(nameEnd: end - value.count, valueEnd: end))
        bytes.append(contentsOf: name)
        bytes.append(contentsOf: value)
    }

    mutating func reset() {
        bytes.removeAll(keepingCapacity: true)
        fields.removeAll(keepingCapacity: true)
        isTooLarge = false
    }
}
