/// The etcd calls of Kubernetes' API server. The field numbers are those of `rpc.proto` and `kv.proto`.
enum KubernetesCalls {
    struct Outcome {
        let hasSucceeded: Bool
        /// The key's revision after the call, or 0 if it does not exist.
        let keyRevision: UInt64
        let storeRevision: UInt64
    }

    /// Stores a value, or deletes the key, if it was last changed at `revision`. Otherwise reads it.
    static func update(_ key: String, to value: [UInt8]?, ifAt revision: UInt64) -> BenchRequest {
        let hasModRevision: Protobuf = Protobuf().number(2, 2).text(3, key).number(6, revision)
        let write: Protobuf =
            value.map { Protobuf().message(2, Protobuf().text(1, key).bytes(2, $0)) }
            ?? Protobuf().message(3, Protobuf().text(1, key))
        let read: Protobuf = Protobuf().message(1, Protobuf().text(1, key))
        let transaction: Protobuf = Protobuf().message(1, hasModRevision).message(2, write).message(3, read)
        return BenchRequest(path: "/etcdserverpb.KV/Txn", body: transaction.framed)
    }

    static func outcome(ofUpdate response: ArraySlice<UInt8>, isDeletion: Bool) -> Outcome {
        let revision: UInt64 = revision(of: response)
        guard Protobuf.field(2, in: response)?.value != 1 else {
            return Outcome(
                hasSucceeded: true, keyRevision: isDeletion ? 0 : revision, storeRevision: revision)
        }
        let range: ArraySlice<UInt8>? = Protobuf.field(1, in: Protobuf.field(3, in: response)?.bytes)?.bytes
        let current: UInt64? = Protobuf.field(3, in: Protobuf.field(2, in: range)?.bytes)?.value
        return Outcome(hasSucceeded: false, keyRevision: current ?? 0, storeRevision: revision)
    }

    /// Reads one page, at the current revision if `revision` is 0.
    static func list(from start: String, to end: String, limit: Int, at revision: UInt64) -> BenchRequest {
        let range: Protobuf = Protobuf().text(1, start).text(2, end).number(3, UInt64(limit)).number(
            4, revision)
        return BenchRequest(path: "/etcdserverpb.KV/Range", body: range.framed)
    }

    static func compact(to revision: UInt64) -> BenchRequest {
        BenchRequest(path: "/etcdserverpb.KV/Compact", body: Protobuf().number(1, revision).framed)
    }

    /// Watches a range, with the previous values.
    static func watch(from start: String, to end: String) -> BenchRequest {
        let request: Protobuf = Protobuf().message(1, Protobuf().text(1, start).text(2, end).number(6, 1))
        return BenchRequest(path: "/etcdserverpb.Watch/Watch", body: request.framed, staysOpen: true)
    }

    /// The revision in a response's header.
    static func revision(of response: ArraySlice<UInt8>) -> UInt64 {
        Protobuf.field(3, in: Protobuf.field(1, in: response)?.bytes)?.value ?? 0
    }

    /// Returns the key's new value and revision in a watch event. A deletion has no value.
    static func change(in event: ArraySlice<UInt8>) -> (value: ArraySlice<UInt8>, revision: UInt64) {
        let pair: ArraySlice<UInt8>? = Protobuf.field(2, in: event)?.bytes
        return (Protobuf.field(5, in: pair)?.bytes ?? [], Protobuf.field(3, in: pair)?.value ?? 0)
    }
}

extension GRPCSession.Failure {
    /// Whether another client has compacted the revision that the call names.
    var isCompacted: Bool { message.hasSuffix("required revision has been compacted") }
}
