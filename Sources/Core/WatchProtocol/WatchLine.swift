public import JSON

extension WatchFormat {
    /// Writes one JSON object as a piece of a stream, after whatever stands before it in this form.
    public func write(to json: inout JSONWriter, _ members: (inout JSONWriter) -> Void) {
        json.beginObject()
        members(&json)
        json.endObject()
        json.lineEnd()
        if self == .events { json.lineEnd() }
    }
}

/// One JSON object as a piece of a stream, for whoever has something of his own to say on it.
public func watchLine(
    _ event: String, _ format: WatchFormat, _ members: (inout JSONWriter) -> Void
) -> [UInt8] {
    var json = JSONWriter(
        continuing: format == .events ? Array("event: \(event)\ndata: ".utf8) : [])
    format.write(to: &json, members)
    return json.take()
}
