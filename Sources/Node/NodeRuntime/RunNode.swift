import API
import Admission
import Backups
import Curl
import HTTP
public import NodeServices
public import NodeSettings
import Platform
import Primitives
import ReplicaRuntime
import Replication
import Security
import Storage
import Transport
import WAL

/// Runs one node until it has shut down after SIGTERM or SIGINT, or until it fails.
///
/// `report` is called on the node's own thread and must not block. Throws a ``StartError``,
/// ``ClusterUnavailable``, or any error from `admit`.
public func runNode(
    _ configuration: NodeConfiguration, admit: @escaping JoinHandler,
    onEvent report: @escaping @Sendable (NodeLogEvent) -> Void
) throws {
    try RestoreMarker.checkAbsent(in: configuration.dataDirectory)
    try Succession.checkMarker(in: configuration.dataDirectory)
    SignalSource.ignoreBrokenPipes()
    SignalSource.ignoreChildren()
    Memory.configureAllocator()
    var configuration: NodeConfiguration = configuration
    configuration.limitThreads(report)
    let keyring = try withStartError {
        try PeerKeyring(name: configuration.name, keys: configuration.clusterKeys)
    }
    var discovery: Discovery = try Discovery(configuration, keyring, admit: admit, report: report)
    // Read once, because files that a running node has rejected must not end it at a restart.
    let secrets: TLSCredentials? = try configuration.tls.map(readSecrets)
    try withStartError {
        try discovery.refuseOlderPeers(at: possiblyOlderPeers(configuration, seeds: discovery.seedURLs))
    }
    var isRestart = false
    while true {
        switch try start(configuration, discovery, secrets, isRestart: isRestart, report) {
        case .exited: return
        case .needsRestart(.superseded(let identity)):
            throw Succession.finish(configuration, identity: identity)
        case .needsRestart(.reload): Memory.trim()
        case .needsRestart(.rejoin(let url)):
            try withStartError { try RejoinMarker(in: configuration.dataDirectory).write(url: url) }
            try withStartError { try DataDirectory.disown(configuration.dataDirectory, on: PosixDisk()) }
            // The first join has removed that member.
            configuration.replaces = nil
            discovery = try Discovery(configuration, keyring, admit: admit, report: report)
        case .foundCluster:
            report(
                .notice(
                    """
                    a cluster is running already, and this node has no data: restarting as a member of that \
                    cluster
                    """
                ))
            try withStartError { try DataDirectory.disown(configuration.dataDirectory, on: PosixDisk()) }
        }
        // The keys may have been rotated since the process started.
        configuration.clusterKeys = keyring.keys
        isRestart = true
    }
}

private enum RunOutcome {
    case exited
    /// The node is still empty, and must restart to enter the cluster.
    case foundCluster
    case needsRestart(NodeEnvironment.Restart)
}

/// Starts the node and runs it until it exits or must restart.
private func start(
    _ configuration: NodeConfiguration, _ discovery: Discovery, _ secrets: TLSCredentials?, isRestart: Bool,
    _ report: @escaping @Sendable (NodeLogEvent) -> Void
) throws -> RunOutcome {
    let signals = try withStartError { try SignalSource([.terminate, .interrupt, .hangUp]) }
    let admission = ConnectionGate(configuration, discovery.keyring)
    let handshakes = try withStartError {
        try secrets.map { try HandshakeWorker($0) { report(.warning($0)) } }
    }
    let hasPeers = configuration.members.count > 1 || !configuration.joinURLs.isEmpty
    for warning in secrets?.warnings(hasPeers: hasPeers) ?? [] { report(.warning(warning)) }
    defer { handshakes?.stop() }
    var server = try withStartError {
        try makeServer(configuration, httpLimits(configuration.memory), admission, handshakes, report)
    }
    var poller = try withStartError { try Poller(batch: NodeLoop.eventsPerTurn) }
    try withStartError { try server.register(with: poller) }
    var inbound: [Inbound] = []
    // The other ports stay closed meanwhile, so that their clients try the next address at once.
    if !isRestart, let standby = try withStartError({ try Standby(configuration, report: report) }) {
        // What can fail must fail now, and not after a promotion has stopped the other site.
        try withStartError {
            if let log = configuration.auditLog {
                // The file may be in it.
                try Files.createDirectory(configuration.dataDirectory)
                try AuditFile.check(log)
            }
            for kind in [APISocket.Kind.etcd, .consul] {
                _ = try APISocket.open(kind, configuration, beside: server, nil, report)
            }
            for address in [configuration.listen] + (configuration.dnsPort.map { [$0.listen] } ?? []) {
                _ = try UDPSocket(on: address)
            }
        }
        let reloader: SecretReloader = try SecretReloader(
            secrets, keyFile: nil, keys: [], log: RedirectedOutput.standardError
        ) { _ in }
        defer { reloader.stop() }
        var listener = StartupListener(configuration, discovery, admission, standby: standby)
        guard let held = try listener.run(&server, &poller) else { return .exited }
        inbound = held
    }
    let etcd = try withStartError {
        try APISocket.open(.etcd, configuration, beside: server, secrets, report)
    }
    let consul = try withStartError {
        try APISocket.open(.consul, configuration, beside: server, secrets, report)
    }
    let socket = try withStartError { try UDPSocket(on: configuration.listen) }
    let hasData: Bool = try owner(of: configuration, on: PosixDisk()) != nil
    if !hasData { try withStartError { try ReplicaOwner.disownAll(in: configuration.dataDirectory) } }
    if hasData {
        if !configuration.joinURLs.isEmpty {
            report(.notice("the data directory belongs to a member already: --join is ignored"))
        }
    } else if isRestart || !discovery.planner.startsAtOnce {
        var listener = StartupListener(configuration, discovery, admission)
        guard let held = try listener.run(&server, &poller) else { return .exited }
        inbound += held
    }
    try withStartError {
        try poller.add(signals.descriptor, token: PollerToken.signals, for: .read)
        try poller.add(socket.descriptor, token: PollerToken.datagrams, for: .read)
    }
    if !isRestart || !hasData { try withStartError { try refuseOpenData(configuration, discovery.keyring) } }
    let seed = Entropy.seed()
    let opened = try openDataDirectory(
        configuration, disk: PosixDisk.waitingForDescriptors, seed: seed, now: Clock.now())
    RejoinMarker(in: configuration.dataDirectory).remove()
    let memberList = opened.memberList
    let restored = opened.restored
    configuration.promotedStates[configuration.dataDirectory] = nil
    configuration.backups.follow(restored.replica.keyspace)
    try Succession.checkLocation(of: configuration, root: restored.replica.keyspace)
    // Release the memory used during recovery.
    Memory.trim()
    for note in restored.notes { report(.warning(note)) }
    let (level, url) = (restored.directory.level, memberList.localMember.url)
    for warning in configuration.warnings(dataLevel: level, memberURL: url) { report(.warning(warning)) }
    let resources = StartupResources(
        signals: signals, server: server, socket: socket, poller: poller, inbound: inbound, etcd: etcd,
        consul: consul, isRestart: isRestart)
    do {
        return try run(
            configuration, memberList, admission, secrets, resources, restored, discovery, seed: seed, report)
    } catch {
        throw error as? StartError ?? .failure("\(error)")
    }
}

/// Reports any failure as a ``StartError``.
private func withStartError<Result: ~Copyable>(_ body: () throws -> Result) throws(StartError) -> Result {
    do {
        return try body()
    } catch {
        throw error as? StartError ?? .failure("\(error)")
    }
}

/// The resources that a node has before its data directory is open.
private struct StartupResources: ~Copyable {
    let signals: SignalSource
    let server: HTTPServer
    let socket: UDPSocket
    let poller: Poller
    /// Requests that arrived while the data directory was being prepared.
    let inbound: [Inbound]
    let etcd: [APISocket], consul: [APISocket]
    let isRestart: Bool
}

/// Starts the thread that searches for an already running cluster while this node waits to bootstrap and has
/// no data.
private func watchForCluster(
    _ discovery: Discovery, _ handler: DiscoveryHandler, _ mailbox: Mailbox<NodeInput>
) throws(SystemError)
    -> OwnedThread?
{
    guard discovery.planner.bootstrapsWithPeers, handler.isBlank else { return nil }
    let stop = try Mailbox<Void>(capacity: 1)
    handler.begin(DiscoveryWatch(discovery: discovery, stop: stop))
    return try startThread(named: "discovery", owning: discovery) {
        $0.watch(until: stop) { _ = mailbox.post(.clusterFound) }
    }
}

private func makeMachineToken(_ configuration: NodeConfiguration, _ report: (NodeLogEvent) -> Void)
    -> RecoveryToken?
{
    do throws(SystemError) {
        return try RecoveryToken(in: configuration.dataDirectory)
    } catch {
        report(.warning("parley recover --administrator won't work before the next start: \(error)"))
        return nil
    }
}

private func readSecrets(_ files: TLSFiles) throws(StartError) -> TLSCredentials {
    do throws(TLSError) {
        return try TLSCredentials(files)
    } catch {
        throw .usage(error.description)
    }
}

/// Returns the HTTP size limits. Only peer requests and imports may have larger bodies than the default.
private func httpLimits(_ memory: MemoryBudget) -> HTTP.Limits {
    var limits = HTTP.Limits()
    limits.requestLine = SizeLimits.requestLineBytes
    limits.bodyLimits = [
        .init(prefix: PeerKeyring.path, bytes: PeerKeyring.maxBodyBytes),
        .init(prefix: ClusterView.path, bytes: 1 << 10),
        // A relayed import has the largest body, and a head around it.
        .init(prefix: RelayMessage.path, bytes: 65 << 20),
        .init(prefix: "/peer/", bytes: 64 << 20),
        .init(prefix: "/kv/", bytes: 2 << 20),
        // Limit an import to an eighth of the memory, because several copies of it exist while it is parsed.
        .init(prefix: "/kv", bytes: min(64 << 20, memory.limit / 8)),
    ]
    return limits
}

/// Opens the audit log file, if one is configured.
private func openAuditFile(
    _ configuration: NodeConfiguration, isRestart: Bool, reports: Mailbox<NodeInput>
) throws(StartError) -> AuditFile? {
    guard let log = configuration.auditLog else { return nil }
    let settings = HTTPAPI.Settings(
        nodeName: configuration.name, advertisedURL: "", clusterName: configuration.clusterName,
        version: parleyVersion)
    return try AuditFile(log, HTTPAPI(settings: settings), opensLater: isRestart) {
        _ = reports.post(.audit($0))
    }
}

/// Starts resolving the members' host names.
private func startResolver(
    of members: [MemberList.Member], _ mailbox: Mailbox<NodeInput>
) throws(SystemError) -> DNSResolver {
    try DNSResolver(for: members) { peer, _, found in
        mailbox.deliver(.addresses(peer, found))
        return true
    } onLookup: {
        mailbox.deliver(.lookup($0, index: $1, duration: $2, isFound: $3))
    }
}

/// Starts the threads, runs the node loop on the current one, and stops the threads.
private func run(
    _ configuration: NodeConfiguration, _ memberList: MemberList, _ admission: ConnectionGate,
    _ secrets: TLSCredentials?, _ resources: consuming StartupResources,
    _ restored: consuming Restored<PosixDisk>, _ discovery: Discovery, seed: UInt64,
    _ report: @escaping @Sendable (NodeLogEvent) -> Void
) throws -> RunOutcome {
    let mailbox: Mailbox<NodeInput> = try Mailbox(capacity: ReplicaQueues.capacity)
    let files = secrets.flatMap { configuration.tls?.clientFiles($0) } ?? ClientFiles()
    let exchange = try SecretExchange(admission.keyring, configuration, files, report)
    let headers = peerHeaders(configuration, memberList, admission.keyring)
    let peers: PeerClient = try PeerClient(
        cluster: memberList.cluster, localID: memberList.localID, limits: peerLimits(configuration),
        files: files)
    secrets?.updateMembers(memberList)
    let secretFiles = try SecretReloader(
        secrets, keyFile: configuration.clusterKeyFile,
        keys: configuration.clusterKeys, log: RedirectedOutput.standardError
    ) { mailbox.deliver(.secrets($0)) }
    let addresses = try startResolver(of: memberList.members, mailbox)
    let auditFile = try openAuditFile(configuration, isRestart: resources.isRestart, reports: mailbox)
    let http: HTTPTransport = HTTPTransport(
        clock: LoopClock(), server: resources.server, inbound: resources.inbound)
    let main: MainLoopServices = MainLoopServices(
        configuration, memberList: memberList, socket: resources.socket, hasAuditFile: auditFile != nil)
    var shared: SharedServices = try SharedServices(
        configuration, main: main, clock: http.clock, transport: http, gate: admission,
        auditFile: auditFile)
    shared.limiter.add(http.meter)
    shared.serverSecrets = secrets
    shared.recoveryToken = makeMachineToken(configuration, report)
    let environment: NodeEnvironment = NodeEnvironment(
        configuration: configuration, memberList: memberList, policy: .root, ledger: shared.ledger,
        report: report)
    peers.locate = { environment.memberList.member($0)?.url }
    let channel: RootPeerChannel = RootPeerChannel(client: peers, headers: headers)
    let ioThreads: IOThreadPool = try IOThreadPool(count: configuration.threads - 1)
    try http.distributeConnections(
        over: ioThreads, api: HTTPAPI(configuration, memberList), on: resources.poller)
    var process: ProcessResources = ProcessResources(
        shared: shared, main: main, http: http, mailbox: mailbox, peers: peers, resolver: addresses,
        ioThreads: ioThreads)
    process.secretFiles = secretFiles
    process.etcdSockets = resources.etcd
    process.consulSockets = resources.consul
    var owned: ReplicaResources = ReplicaResources(
        queues: try ReplicaQueues(), peerChannel: channel, directory: restored.directory)
    owned.faultControl = main.faultControl
    owned.outbox = main.outbox
    let root: HostedReplica = HostedReplica(
        restored, seed: seed, environment: environment, shared: shared, resources: owned)
    channel.transport.onReport = { [unowned root] in root.receive($0) }
    let loop: NodeLoop = NodeLoop(
        root: root, process: process, poller: resources.poller, signals: resources.signals)
    let search: DiscoveryHandler = loop.components.discovery
    loop.components.readmission.begin(with: discovery)
    let discoveryThread = try watchForCluster(discovery, search, mailbox)
    report(.listening(url: memberList.localMember.clientURL))
    for warning in admission.securityWarnings { report(.warning(warning)) }
    var failure: StartError?
    do throws(StartError) { try loop.run() } catch { failure = error }
    ioThreads.stop()
    search.stopSearch()
    secretFiles.stop()
    addresses.stop()
    root.stop()
    discoveryThread?.join()
    exchange.stop()
    auditFile?.post(main.auditTrail.finish())
    if let lost = auditFile?.stop(), lost > 0 {
        environment.report(.warning("the audit log could not be flushed; records lost: \(lost)"))
    }
    if failure == nil, environment.isStopping, !environment.needsRestart || environment.isSuperseded {
        loop.finishShutdown()
    }
    root.unlock()
    if let failure { throw failure }
    if let restart = environment.restart { return .needsRestart(restart) }
    return search.hasFoundCluster && !environment.isStopping ? .foundCluster : .exited
}
