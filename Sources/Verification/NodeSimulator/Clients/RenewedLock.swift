import JSON
import Primitives

/// A lock that its holder renews with requests, on any API.
struct RenewedLock {
    static let ttlSeconds: Int = 10

    let renewal: Request
    let release: Request
    /// A time before the TTL began.
    let requestedAt: Instant

    /// Makes one attempt. If its outcome is unknown, the lock is left to expire.
    static func acquire(_ name: String, with client: Client, through access: KeyAccess) async throws
        -> RenewedLock?
    {
        let lock: RenewedLock
        let isHeld: Bool
        switch access.api {
        case .native:
            let path: String = "POST \(access.namespace)/locks/\(name)"
            let response: Response = try await client.send(
                Request("\(path)/acquire?ttl=\(ttlSeconds)s&wait=1s"))
            guard response.isSuccess, let token = response.json["token"]?.integer else { return nil }
            return RenewedLock(
                renewal: Request("\(path)/renew?token=\(token)"),
                release: Request("\(path)/release?token=\(token)"),
                requestedAt: client.sentAt)
        case .etcd:
            let grant: Request = Request("POST /v3/lease/grant", #"{"TTL":\#(ttlSeconds)}"#)
            guard let id = try await client.send(grant).json["ID"]?.string else { return nil }
            lock = RenewedLock(
                renewal: Request("POST /v3/lease/keepalive", #"{"ID":"\#(id)"}"#),
                release: Request("POST /v3/lease/revoke", #"{"ID":"\#(id)"}"#), requestedAt: client.sentAt)
            isHeld = try await client.send(
                Request("POST /v3/lock/lock", #"{"name":"\#(base64(name))","lease":"\#(id)"}"#)
            ).isSuccess
        case .consul:
            let creation: Request = Request(
                "PUT /v1/session/create", #"{"TTL":"\#(ttlSeconds)s","LockDelay":"0s"}"#)
            guard let id = try await client.send(creation).json["ID"]?.string else { return nil }
            lock = RenewedLock(
                renewal: Request("PUT /v1/session/renew/\(id)"),
                release: Request("PUT /v1/session/destroy/\(id)"),
                requestedAt: client.sentAt)
            isHeld = try await client.send(Request("PUT /v1/kv/\(name)?acquire=\(id)")).json.bool == true
        }
        if !isHeld { try await client.send(lock.release) }
        return isHeld ? lock : nil
    }

    func isRenewed(by response: Response) -> Bool {
        response.isSuccess && (renewal.api != .etcd || response.json["result"]?["TTL"]?.wholeNumber ?? 0 > 0)
    }
}
