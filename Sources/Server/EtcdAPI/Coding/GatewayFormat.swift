import JSON
import Primitives

/// The framing of etcd's JSON gateway.
package enum GatewayFormat {
    /// A message takes up to this many times the space of its protobuf form.
    package static let maxExpansion: Int = 2
    /// The maximum number of messages in the body of a streaming request.
    private static let maxMessages = 10_000

    /// Splits the body of a streaming request, which is a sequence of JSON values.
    package static func messages(in body: [UInt8]) throws(EtcdError) -> [[UInt8]] {
        var messages: [[UInt8]] = []
        let end = body.lastIndex { $0 > 32 }.map { $0 + 1 } ?? 0
        do throws(JSONError) {
            var reader = try JSONReader(body)
            while reader.offset < end, messages.count <= maxMessages { messages.append(try reader.raw()) }
        } catch { throw .invalidArgument("invalid JSON: \(error)") }
        guard messages.count <= maxMessages else { throw .tooManyRequests }
        return messages
    }

    /// One message of a stream. Clients need it in one HTTP chunk, with its newline.
    /// Some clients expect one HTTP chunk per line, so only a very large line is split.
    package static func chunks(ofLine message: [UInt8]) -> [ArraySlice<UInt8>] {
        let chunkBytes: Int = 8 << 20
        let start: ArraySlice<UInt8> = ArraySlice("{\"result\":".utf8)
        let end: ArraySlice<UInt8> = ArraySlice("}\n".utf8)
        guard message.count > chunkBytes else { return [start + message + end] }
        let parts: [ArraySlice<UInt8>] = stride(from: 0, to: message.count, by: chunkBytes).map {
            message[$0...].prefix(chunkBytes)
        }
        return [start] + parts + [end]
    }

    package static func line(_ message: [UInt8]) -> [UInt8] {
        chunks(ofLine: message).reduce(into: []) { $0 += $1 }
    }

    package static func body(of error: EtcdError) -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.field("error", error.message)
        json.field("code", error.code.rawValue)
        json.field("message", error.message)
        json.endObject()
        return json.take()
    }

    /// The last line of a failed stream, with the members of both versions of grpc-gateway.
    package static func lastLine(_ error: EtcdError) -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.name("error")
        json.beginObject()
        json.field("grpc_code", error.code.rawValue)
        json.field("http_code", error.code.http.status)
        json.field("message", error.message)
        json.field("http_status", error.code.http.reason)
        json.field("code", error.code.rawValue)
        json.name("details")
        json.raw("[]".utf8)
        json.endObject()
        json.endObject()
        json.lineEnd()
        return json.take()
    }
}
