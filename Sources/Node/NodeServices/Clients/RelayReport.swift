package import Primitives

/// The response to a relaying node's heartbeat: how far the responses to its open calls have got. It reveals
/// a connection that a proxy has frozen, even if the call has nothing to send.
package struct RelayReport: Equatable {
    package struct Call: Equatable {
        package let number: UInt64
        /// The bytes of the body, and one for the head.
        package let sent: UInt64
    }

    package let process: UInt64
    package var calls: [Call] = []

    package func encode() -> [UInt8] {
        var writer: ByteWriter = ByteWriter()
        writer.fixed(process)
        for call in calls {
            writer.varint(call.number)
            writer.varint(call.sent)
        }
        return writer.take()
    }
}

extension RelayReport {
    package init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var reader: ByteReader = ByteReader(bytes)
        self.init(process: try reader.fixed())
        while !reader.isAtEnd { calls.append(Call(number: try reader.varint(), sent: try reader.varint())) }
    }
}
