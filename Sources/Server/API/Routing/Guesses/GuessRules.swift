// The calls that users of etcd, Consul, Redis and REST APIs guess.

extension GuessRule {
    /// Each rule sees the result of those before it.
    static let all: [GuessRule] = etcd + consul + spellings + keys + watches + locks + leases + queues + tasks

    /// The first segments that only guesses have.
    static let foreignRoots: Set<Substring> = Set(all.flatMap(\.roots))
        .subtracting(RouteEntry.all.compactMap { $0.pattern.split(separator: "/").first })

    private static let valueNote: String = "the body is the value"
    private static let tokenNote: String = "the token comes from the grant"

    private static let etcd: [GuessRule] = [
        .init("PUT /v2/keys/{key...}", "PUT /kv/{key...}", valueNote),
        .init("* /v3/kv/put", "PUT /v3/kv/{key...}", valueNote),
        .init("POST /v3/kv/range?range_end=\0", "GET /v3/kv?start={key}"),
        .init("POST /v3/kv/range?range_end={end}", "GET /v3/kv?start={key}&end={end}"),
        .init("POST /v3/kv/range", "GET /v3/kv/{key...}"),
        .init("POST /v3/kv/deleterange?range_end={end}", "DELETE /v3/kv?start={key}&end={end}"),
        .init("POST /v3/kv/deleterange", "DELETE /v3/kv/{key...}"),
        .init("POST /v3/kv/txn", "POST /v3/txn"),
        .init("POST /v3/watch", "GET /v3/watch?key={key}"),
        .init("POST /v3/lease/keepalive", "POST /v3/leases/{id}/renew"),
        .init("POST /v3/lease/revoke", "DELETE /v3/leases/{id}"),
        .init("POST /v3/lease/timetolive", "GET /v3/leases/{id}"),
        .init("POST /v3/lock/lock", "POST /v3/locks/{name}/acquire"),
        .init("POST /v3/lock/unlock", "POST /v3/locks/{name}/release?token={token}"),
        .init("POST /v3/election/campaign", "POST /v3/elections/{name}/campaign?candidate={candidate}"),
        .init("POST /v3/election/leader", "GET /v3/elections/{name}"),
        .init("* /v3/**", "* /**", "etcd's own API is on the port of --listen-etcd"),
    ]

    private static let consul: [GuessRule] = [
        .init("* /v1/session/create", "POST /leases?ttl={ttl}"),
        .init("* /v1/session/renew/{id}", "POST /leases/{id}/renew"),
        .init("* /v1/session/destroy/{id}", "DELETE /leases/{id}"),
        .init("GET /v1/session/list", "GET /leases"),
        .init("GET /v1/catalog/services", "GET /services"),
        .init("GET /v1/catalog|health/service/{name}", "GET /services/{name}"),
        .init("GET /v1/status/leader", "GET /leader"),
    ]

    private static let spellings: [GuessRule] = [
        .init("* /v1|v2/**", "* /**"),
        .init("* /kv|key|keys/**", "* /kv/**"),
        .init("DELETE /lock|mutex/{name...}", "POST /locks/{name}/release?token={token}", tokenNote),
        .init("* /lock|mutex/**", "* /locks/**"),
        .init("* /election|elect/**", "* /elections/**"),
        .init("* /semaphore/**", "* /semaphores/**"),
        .init("* /lease|session|sessions/**", "* /leases/**"),
        .init("* /queue/**", "* /queues/**"),
        .init("* /task/**", "* /tasks/**"),
        .init("* /job/**", "* /jobs/**"),
        .init("* /barrier/**", "* /barriers/**"),
        .init("* /group/**", "* /groups/**"),
        .init("* /service/**", "* /services/**"),
        .init("* /schedule|cron/**", "* /schedules/**"),
        .init("* /watches|subscribe/**", "* /watch/**"),
        .init("* /transaction|transactions/**", "* /txn/**"),
        .init("GET|POST /{collection}/", "* /{collection}"),
        .init("GET /kv/**?stale", "GET /kv/**?consistency=stale"),
        .init("GET /kv/**?consistent|quorum", "GET /kv/**"),
    ]

    private static let keys: [GuessRule] = [
        .init("* /get/{key...}", "GET /kv/{key...}"),
        .init("* /set|put/{key}/{value}", "PUT /kv/{key...}", valueNote),
        .init("* /set|put/{key}", "PUT /kv/{key...}", valueNote),
        .init("* /del|delete/{key...}", "DELETE /kv/{key...}"),
        .init("* /incr/{key...}", "POST /kv/{key...}?op=incr"),
        .init("GET /list|ls/{key...}", "GET /kv?prefix={key}"),
        .init("POST /kv/{key...}/incr|increment?!op", "POST /kv/{key...}?op=incr"),
        .init("POST|PUT /kv/{key...}?incr|increment", "POST /kv/{key...}?op=incr"),
        .init("POST|PUT /kv/{key...}?incr|increment|incrby={by}", "POST /kv/{key...}?op=incr&by={by}"),
        .init("* /kv?key={key}", "* /kv/{key...}"),
        .init("PUT /kv", "PUT /kv/{key...}", valueNote),
        .init("POST|PATCH /kv/{key...}?!op|by", "PUT /kv/{key...}"),
        .init("GET /kv?recurse|recursive", "GET /kv"),
        .init("GET /kv/{key...}?keys|keys_only", "GET /kv/{key...}?prefix&keys"),
        .init("GET /kv/{key...}?prefix&recurse|recursive", "GET /kv/{key...}?prefix"),
        .init("GET|DELETE /kv/{key...}?prefix|recurse|recursive|list", "* /kv?prefix={key}"),
        .init("GET /kv?separator={text}", "GET /kv?delimiter={text}"),
        .init("GET /kv?keys_only", "GET /kv?keys"),
        .init("GET /kv?count_only", "GET /kv?count"),
        .init("GET /kv?match|pattern={pattern}", "GET /kv?prefix={prefix}", "a prefix has no wildcards"),
        .init("GET /kv/{key...}?raw", "GET /kv/{key...}"),
        .init("GET /kv/**?revision={revision}", "GET /kv/**?rev={revision}"),
        .init("PUT /kv/{key...}?value={value}", "PUT /kv/{key...}", valueNote),
        .init("PUT /kv/{key...}?cas|if_rev|previndex=0", "PUT /kv/{key...}?if_absent"),
        .init("PUT /kv/{key...}?prevexist=false", "PUT /kv/{key...}?if_absent"),
        .init("PUT /kv/{key...}?nx|if_not_exists", "PUT /kv/{key...}?if_absent"),
        .init("PUT|DELETE /kv/{key...}?cas|previndex|rev={revision}", "* /kv/{key...}?if_rev={revision}"),
        .init("PUT /kv/{key...}?prevvalue={value}", "POST /txn", "a guard compares the value"),
        .init("PUT /kv/{key...}?ex|expire|expires={ttl}", "PUT /kv/{key...}?ttl={ttl}"),
        .init("PUT /kv/{key...}?session={lease}", "PUT /kv/{key...}?lease={lease}"),
        .init("PUT|DELETE /kv/{key...}?prev_kv", "* /kv/{key...}?prev"),
    ]

    private static let watches: [GuessRule] = [
        .init("GET /kv/{key...}?watch|stream|follow", "GET /watch?key={key}"),
        .init("GET /kv/{key...}?wait=true", "GET /watch?key={key}"),
        .init("GET /kv?watch|stream|follow", "GET /watch"),
        .init("GET /kv?wait=true", "GET /watch"),
        .init("GET /kv/**?index={revision}", "GET /kv/**?after={revision}&wait=60s"),
        .init("GET /watch/kv/{key...}", "GET /watch/{key...}"),
        .init("GET /watch/{key...}/", "GET /watch/{key...}/?prefix"),
        .init("GET /watch/{key...}", "GET /watch?key={key}"),
        .init("GET /watch?key={key}&prefix|recurse|recursive", "GET /watch?prefix={key}"),
        .init("GET /watch?waitindex|rev|revision|start_revision={revision}", "GET /watch?from={revision}"),
        .init("GET /watch?prev_kv", "GET /watch?prev"),
        .init("GET /locks/{name}?watch", "GET /locks/{name}/watch"),
        .init("GET /elections/{name}?watch", "GET /elections/{name}/watch"),
        .init("GET /services/{name}?watch", "GET /watch/services/{name}"),
        .init("GET /services/{name}?index={revision}", "GET /services/{name}?after={revision}&wait=60s"),
    ]

    private static let locks: [GuessRule] = [
        .init("PUT /kv/{key...}?acquire={lease}", "POST /locks/{key}/acquire?lease={lease}"),
        .init("PUT /kv/{key...}?release={lease}", "POST /locks/{key}/release?token={token}", tokenNote),
        .init("POST|PUT /locks?name={name}", "POST /locks/{name}/acquire"),
        .init("POST|PUT /locks", "POST /locks/{name}/acquire"),
        .init("POST|PUT /locks/acquire?name={name}", "POST /locks/{name}/acquire"),
        .init("POST|PUT /locks/acquire", "POST /locks/{name}/acquire"),
        .init("POST|PUT /locks/release|unlock", "POST /locks/{name}/release?token={token}", tokenNote),
        .init("POST|PUT /locks/{name}", "POST /locks/{name}/acquire"),
        .init("* /locks/{name...}/acquire|lock", "POST /locks/{name}/acquire"),
        .init("* /locks/{name...}/release|unlock", "POST /locks/{name}/release?token={token}", tokenNote),
        .init("* /unlock/{name...}", "POST /locks/{name}/release?token={token}", tokenNote),
        .init("DELETE /locks/{name}?token={token}", "POST /locks/{name}/release?token={token}"),
        .init("* /locks/{name...}/renew|extend|refresh|keepalive", "POST /locks/{name}/renew?token={token}"),
        .init("POST /locks/{name}/acquire?session={lease}", "POST /locks/{name}/acquire?lease={lease}"),
        .init("POST /semaphores/{name}", "POST /semaphores/{name}/acquire"),
        .init("PUT /semaphores/{name}?!permits", "PUT /semaphores/{name}?permits={permits}"),
        .init("* /barriers/{name}/wait|await|enter", "POST /barriers/{name}/arrive?member={member}&wait=1m"),
        .init("POST|PUT /elections/{name}", "POST /elections/{name}/campaign?candidate={candidate}"),
        .init("* /elections/{name}/acquire|join", "POST /elections/{name}/campaign?candidate={candidate}"),
        .init("* /elections/{name}/release|leave", "POST /elections/{name}/resign?token={token}", tokenNote),
        .init("DELETE /elections/{name}", "POST /elections/{name}/resign?token={token}", tokenNote),
        .init("GET /elections/{name}/leader", "GET /elections/{name}"),
        .init("GET /elections/{name}/observe", "GET /elections/{name}/watch"),
    ]

    private static let leases: [GuessRule] = [
        .init("POST|PUT /leases/grant|create", "POST /leases?ttl={ttl}"),
        .init("PUT /leases", "POST /leases?ttl={ttl}"),
        .init("POST|PUT /leases/{id}?ttl={ttl}", "POST /leases?id={id}&ttl={ttl}"),
        .init("POST|PUT /leases/{id}", "POST /leases/{id}/renew"),
        .init("* /leases/{id}/keepalive|keep-alive|refresh|heartbeat", "POST /leases/{id}/renew"),
        .init("* /leases/{id}/revoke|release", "DELETE /leases/{id}"),
    ]

    private static let queues: [GuessRule] = [
        .init("POST|PUT /queues/{queue}/messages|send|push|enqueue|publish", "POST /queues/{queue}"),
        .init("* /lpush|rpush/{queue}/**", "POST /queues/{queue}", "the body is the message"),
        .init("* /lpop|rpop|blpop|brpop/{queue}", "POST /queues/{queue}/receive"),
        .init("GET|POST /queues/{queue}/messages|pop|dequeue|consume|next", "POST /queues/{queue}/receive"),
        .init("GET /queues/{queue}?wait={wait}", "POST /queues/{queue}/receive?wait={wait}"),
        .init("DELETE /queues/{queue}/messages?receipt={id}", "POST /queues/{queue}/ack?receipt={id}"),
        .init("DELETE /queues/{queue}/messages/{id}", "POST /queues/{queue}/ack?receipt={receipt}"),
        .init("* /queues/{queue}/messages/{id}/ack", "POST /queues/{queue}/ack?receipt={receipt}"),
        .init("* /queues/{queue}/ack/{receipt}", "POST /queues/{queue}/ack?receipt={receipt}"),
        .init("* /queues/{queue}/purge", "DELETE /queues/{queue}/messages"),
        .init("GET /queues/{queue}/length|size|stats", "GET /queues/{queue}"),
    ]

    private static let tasks: [GuessRule] = [
        .init("GET|POST /tasks/next|poll|dequeue", "POST /tasks/claim?worker={worker}"),
        .init("GET|PUT /tasks/claim", "POST /tasks/claim?worker={worker}"),
        .init("POST /tasks/claim?kind|type|queue={kinds}", "POST /tasks/claim?kinds={kinds}"),
        .init("GET|POST /tasks/**?status={state}", "* /tasks/**?state={state}"),
        .init("GET /tasks?type|queue|kinds={kind}", "GET /tasks?kind={kind}"),
        .init("POST|PUT /tasks/{kind}", "POST /tasks", "the body has kind and payload"),
        .init("POST /tasks?kind|type|queue={kind}", "POST /tasks", "the body has kind and payload"),
        .init("* /tasks/{id}/ack|done|finish", "POST /tasks/{id}/complete?token={token}"),
        .init("* /tasks/{id}/nack|error", "POST /tasks/{id}/fail?token={token}"),
        .init("* /tasks/{id}/cancel", "DELETE /tasks/{id}"),
        .init("GET /tasks/{id}/result|status", "GET /tasks/{id}"),
    ]
}
