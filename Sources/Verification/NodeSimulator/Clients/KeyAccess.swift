import JSON

/// The keys of one namespace through one API.
struct KeyAccess {
    /// A change that a watch has delivered.
    struct Event {
        let key: String
        let revision: Int64
        let shard: Int64
    }

    let api: API
    let namespace: String

    func put(_ key: String, _ value: String) -> Request {
        switch api {
        case .native: Request("PUT \(namespace)/kv/\(key)", value)
        case .etcd:
            Request(
                "POST /v3/kv/put", #"{"key":"\#(base64(key))","value":"\#(base64(value))"}"#, in: namespace)
        case .consul: Request("PUT /v1/kv/\(key)", value, in: namespace)
        }
    }

    func create(_ key: String, _ value: String) -> Request {
        guard api == .etcd else { return put(key + (api == .native ? "?if_absent" : "?cas=0"), value) }
        let comparison: String = #"{"key":"\#(base64(key))","target":"CREATE","create_revision":0}"#
        return Request(
            "POST /v3/kv/txn",
            #"{"compare":[\#(comparison)],"success":[{"request_put":\#(put(key, value).body)}]}"#,
            in: namespace)
    }

    func isCreated(_ response: Response) -> Bool {
        switch api {
        case .native: response.isSuccess
        case .etcd: response.json["succeeded"]?.bool == true
        case .consul: response.json.bool == true
        }
    }

    func get(_ key: String) -> Request {
        switch api {
        case .native: Request("GET \(namespace)/kv/\(key)")
        case .etcd: Request("POST /v3/kv/range", #"{"key":"\#(base64(key))"}"#, in: namespace)
        case .consul: Request("GET /v1/kv/\(key)?raw", in: namespace)
        }
    }

    func value(in response: Response) -> String? {
        guard response.isSuccess else { return nil }
        return api == .etcd ? response.json["kvs"]?[0]?["value"]?.decodedBase64 : text(response.body)
    }

    /// Watches the keys below `directory`, on the native or the etcd API.
    func watch(_ directory: String, from start: String?) -> Request {
        guard api == .etcd else {
            return Request(
                "GET \(namespace)/watch?prefix=\(directory)/" + (start.map { "&from=\($0)" } ?? ""))
        }
        let range: String = #""key":"\#(base64(directory + "/"))","range_end":"\#(base64(directory + "0"))""#
        return Request(
            "POST /v3/watch", #"{"create_request":{\#(range),"start_revision":\#(start ?? "0")}}"#,
            in: namespace)
    }

    func events(in line: JSONValue) -> [Event] {
        ((line["result"] ?? line)["events"]?.elements ?? []).map { event in
            Event(
                key: event["kv"]?["key"]?.decodedBase64 ?? event["key"]?.string ?? "",
                revision: (event["kv"]?["mod_revision"] ?? line["revision"])?.wholeNumber ?? 0,
                shard: line["shard"]?.integer ?? 0)
        }
    }
}

extension Cluster {
    /// The native API of each loaded namespace, and the etcd and Consul ports of `default`.
    var accesses: [KeyAccess] {
        loadedNamespaces.map { KeyAccess(api: .native, namespace: $0) }
            + (loadedNamespaces.contains("") ? ports(of: "") : [])
    }

    /// In addition, the ports that only a node with their namespace's replica serves.
    var accessesWithPorts: [KeyAccess] {
        accesses + (hasNamespacePorts ? ports(of: "/ns/\(Self.portNamespace)") : [])
    }

    private func ports(of namespace: String) -> [KeyAccess] {
        [API.etcd, .consul].map { KeyAccess(api: $0, namespace: namespace) }
    }
}
