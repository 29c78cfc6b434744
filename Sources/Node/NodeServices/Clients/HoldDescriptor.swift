package import Primitives

/// What another replica needs to continue a hold: a lease that is renewed while its client stays connected.
package struct HoldDescriptor: Sendable {
    /// The response header in which a replica tells the relaying node about a hold.
    package static let header: StaticString = "Parley-Hold"

    package var lease: String
    /// The request that acquired a lock or similar resource under the lease, if any.
    package var lockRequest: RequestID?
    package var releasesOnDisconnect: Bool
    package var member: HeldMember?
    package var timeToLive: Instant.TimeAmount
    /// For how much longer the lease is certainly valid.
    package var remaining: Instant.TimeAmount

    package init(
        lease: String, lockRequest: RequestID? = nil, releasesOnDisconnect: Bool, member: HeldMember? = nil,
        timeToLive: Instant.TimeAmount, remaining: Instant.TimeAmount
    ) {
        self.lease = lease
        self.lockRequest = lockRequest
        self.releasesOnDisconnect = releasesOnDisconnect
        self.member = member
        self.timeToLive = timeToLive
        self.remaining = remaining
    }
}

extension HoldDescriptor {

    package var encoded: String {
        var writer = ByteWriter()
        for text in [lease, lockRequest?.description ?? "", member?.group ?? "", member?.worker ?? ""] {
            writer.string(text)
        }
        writer.varint(member?.generation ?? 0)
        writer.bool(releasesOnDisconnect)
        for span in [timeToLive, remaining] { writer.fixed(UInt32(clamping: span.milliseconds)) }
        return Base64.text(writer.bytes)
    }

    package init?(encoded: String) {
        guard !encoded.isEmpty, let bytes = Base64.decode(Array(encoded.utf8)) else { return nil }
        var reader = ByteReader(bytes)
        do {
            (lease, lockRequest) = (try reader.string(), RequestID(try reader.string()))
            let member = HeldMember(
                group: try reader.string(), worker: try reader.string(), generation: try reader.varint())
            self.member = member.group.isEmpty ? nil : member
            releasesOnDisconnect = try reader.bool()
            timeToLive = .milliseconds(Int(try reader.fixed(UInt32.self)))
            remaining = .milliseconds(Int(try reader.fixed(UInt32.self)))
        } catch { return nil }
    }
}

/// A member of a worker group, whose partition assignments are sent on its lease's keep-alive stream.
package struct HeldMember: Sendable {
    package var group: String
    package var worker: String
    /// The generation number of the last assignment sent on the stream.
    package var generation: UInt64

    package init(group: String, worker: String, generation: UInt64) {
        self.group = group
        self.worker = worker
        self.generation = generation
    }
}
