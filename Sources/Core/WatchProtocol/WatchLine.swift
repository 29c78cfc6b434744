public import JSON

extension WatchFormat {
    /// Writes one JSON object and the terminator that this format requires. The caller writes any prefix.
    public func write(to json: inout JSONWriter, _ members: (inout JSONWriter) -> Void) {
        json.beginObject()
        members(&json)
        json.endObject()
        json.lineEnd()
        if self == .events { json.lineEnd() }
    }
}

/// Returns a custom JSON object, framed as one event of a watch stream.
public func watchLine(
    _ event: String, _ format: WatchFormat, _ members: (inout JSONWriter) -> Void
) -> [UInt8] {
    var json = JSONWriter(
        continuing: format == .events ? Array("event: \(event)\ndata: ".utf8) : [])
    format.write(to: &json, members)
    return json.take()
}
