public import JSON

extension WatchFormat {
    /// Writes one JSON object of a watch stream, followed by this format's line terminator. The caller writes
    /// anything that precedes the object.
    public func write(to json: inout JSONWriter, _ members: (inout JSONWriter) -> Void) {
        json.beginObject()
        members(&json)
        json.endObject()
        json.lineEnd()
        if self == .events { json.lineEnd() }
    }
}

/// Returns one watch stream event: a JSON object with the given members, framed as NDJSON or as a server-sent
/// event.
public func watchLine(
    _ event: String, _ format: WatchFormat, _ members: (inout JSONWriter) -> Void
) -> [UInt8] {
    var json = JSONWriter(
        continuing: format == .events ? Array("event: \(event)\ndata: ".utf8) : [])
    format.write(to: &json, members)
    return json.take()
}
