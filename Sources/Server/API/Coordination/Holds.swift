// Streams that keep a lease alive while their client stays connected.

public import HTTP
import JSON
public import Primitives

/// A request to keep a write's lease alive while the client stays connected.
public struct HoldPlan: Sendable {
    /// Whether the lease is revoked on disconnect. Otherwise it expires after its TTL.
    public let revokesOnDisconnect: Bool
}

extension HTTPAPI {
    /// Handles the `hold` query parameter of a write that grants a lease, lock or similar resource. With
    /// `hold`, the node keeps renewing the lease while the connection stays open.
    func applyingHoldParameter(_ plan: WritePlan, _ request: RequestContext) throws(Problem) -> WritePlan {
        try request.parameters.require(.hold, for: .onDisconnect)
        return try request.parameters.flag(.hold) ? holding(plan, request) : plan
    }

    /// Turns a write into a streaming response that keeps the lease alive while the client is connected. The
    /// first line is the write's response. HEAD requests get no stream.
    func holding(_ plan: WritePlan, _ request: RequestContext) throws(Problem) -> WritePlan {
        try rejectIdempotencyKey(request)
        var plan = plan
        let hold = HoldPlan(revokesOnDisconnect: try revokesOnDisconnect(request.parameters))
        if !plan.traits.flags.contains(.isHead) { plan.hold = hold }
        plan.traits.flags.subtract([.pretty, .minimal])
        return plan
    }

    private func revokesOnDisconnect(_ parameters: Parameters) throws(Problem) -> Bool {
        enum OnDisconnect: String { case revoke, expire }
        return try parameters.choice(.onDisconnect, of: OnDisconnect.self, expected: "revoke or expire")
            == .revoke
    }

    /// Turns a write's response into the head of a stream that keeps a lease alive (`hold`). The response
    /// body becomes the first line.
    public func renderHold(_ response: HTTP.Response) -> HTTP.Response {
        var head = response
        head.setField("Content-Type", "application/x-ndjson")
        head.addField("X-Accel-Buffering", "no" as StaticString)
        return head
    }

    /// Renders the stream line that reports a renewal.
    public func holdLine(lease: String, renewedAt: WallTime, remaining: Int64) -> [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.field("id", lease)
        json.field("renewed_at", renewedAt.rfc3339)
        json.field("remaining_ms", remaining)
        json.endObject()
        json.lineEnd()
        return json.take()
    }

    /// Renders the last line of a stream that ends because the node shuts down.
    public func shutdownLine() -> [UInt8] { Array("{\"bye\":\"shutting_down\"}\n".utf8) }

    /// Renders the last line of a stream that ends with an error.
    public func errorLine(_ code: ProblemCode, detail: String, context: ResponseContext) -> [UInt8] {
        let body = problem(code, detail: detail, context: context).body
        var line = Array("{\"error\":".utf8)
        line += body.last == UInt8(ascii: "\n") ? body.dropLast() : body[...]
        line += Array("}\n".utf8)
        return line
    }
}
