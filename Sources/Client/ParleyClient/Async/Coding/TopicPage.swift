import JSON

/// A page of a subscriber's messages. It is read without a tree, which would cost more than their delivery.
struct TopicPage {
    struct Item {
        var offset: UInt64 = 0
        var body: [UInt8] = []
        var time: String?
        var traceparent: String?
        var isRequest: Bool = false
        var isGap: Bool = false
    }

    private(set) var items: [Item] = []
    private(set) var after: UInt64 = 0
    private(set) var generation: UInt64 = 0

    init(_ response: ParleyResponse) throws(ClientError) {
        var hasCursor: Bool = false
        do throws(JSONError) {
            var reader: JSONReader = try JSONReader(response.body)
            try reader.beginObject()
            while let name = try reader.nextName() {
                switch name {
                case "after": (after, hasCursor) = (try reader.uint64(), true)
                case "generation": generation = try reader.uint64()
                case "items":
                    try reader.beginArray()
                    while try reader.nextElement() { items.append(try Self.item(&reader)) }
                default: try reader.skip()
                }
            }
        } catch {
            throw .malformed("\(error)", response.endpoint)
        }
        guard hasCursor, items.allSatisfy({ $0.offset > 0 }) else {
            throw .malformed("a page of messages lacks an offset", response.endpoint)
        }
    }

    private static func item(_ reader: inout JSONReader) throws(JSONError) -> Item {
        var item: Item = Item()
        try reader.beginObject()
        while let name = try reader.nextName() {
            switch name {
            case "offset": item.offset = try reader.uint64()
            case "time": item.time = try reader.string()
            case "body": item.body = try reader.bytes()
            case "body_b64": item.body = try reader.base64()
            case "traceparent": item.traceparent = try reader.string()
            case "request": item.isRequest = try reader.bool()
            case "gap": item.isGap = try reader.bool()
            default: try reader.skip()
            }
        }
        return item
    }
}
