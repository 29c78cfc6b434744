// The node's own thread: sockets, replica and peers in one epoll loop. A turn drains what has arrived, steps
// all of it, and then writes, syncs and sends once per destination.
import API
import Clocks
import Consensus
import Diagnostics
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import WatchProtocol
import Watches
import Wire

/// The node's thread and everything that it owns.
final class NodeLoop {
    /// Tokens of the poller that are not the HTTP server's.
    enum Token {
        static let mailbox: UInt64 = 1
        static let signals: UInt64 = 2
        static let datagrams: UInt64 = 3
    }

    let configuration: NodeConfiguration
    var roster: Roster
    let gate: Gate
    var api: NativeAPI
    let report: @Sendable (NodeNews) -> Void
    let startedAt: Instant
    private var runsSince = Instant.zero
    let incarnation: UInt64

    var poller: Poller
    var server: HTTPServer
    let signals: SignalSource
    let mailbox: Mailbox<NodeInput>
    let disk: Mailbox<LogCommand>
    let checkpoints: Mailbox<CheckpointCommand>
    let longReads: Mailbox<LongRead?>
    let passwords: Mailbox<PasswordJob?>
    let backups: Mailbox<BackupCommand>
    let peers: PeerTransport
    var addresses: AddressFinder

    var node: Node
    /// Whether the node has its vote, and what it does to have it.
    var entitlement: Entitlement
    /// Exists while a cofounder holds nothing.
    var discoveryWatch: DiscoveryWatch?
    /// When people are told next what the node's vote waits for.
    var tellsWaitAt = Instant.never
    /// Not before then are the members written down again.
    var foundsMembersAt = Instant.zero
    /// How many changes of the members all that knows peers has followed.
    var followedMembers: UInt64 = 0
    /// Who belongs to the cluster no more, and was not told yet.
    var departed: [Roster.Member] = []
    var membershipWaits = MembershipWaits()
    /// Which forms the members can read.
    var levels: MemberLevels
    /// The level that the data folder says it may hold.
    var writtenLevel: FormatLevel
    /// Not before then is it looked at again whether the level can be raised.
    var looksAtLevelAt = Instant.zero
    var peerAuthentication = PeerAuthenticationInputs()
    /// Whether a level of 1 is the cluster's. That of a node that started empty says nothing.
    var mayHaveUnprovenPeers: Bool
    /// The current series of 403 responses from each peer.
    var rejections: [NodeID: (first: Instant, last: Instant)] = [:]
    /// What was last told of the trouble with each peer.
    var troubles: [NodeID: (text: String, toldAt: Instant)] = [:]
    /// The connections on which each peer talks to this node, in the order of its links.
    var peerConnections: [Set<ConnectionID>]

    var now: Instant
    /// Civil time as the node takes it: corrected, should the machine's clock be wrong.
    var wall: WallTime
    /// Civil time as far as the log may go by it.
    var logTime: WallTime
    var ready: [Poller.Ready] = []
    var inbound: [Inbound] = []
    var inputs: [NodeInput] = []
    var effects: [NodeEffect] = []

    var requests = RequestTable()
    /// Answers that are held back.
    var waiters = Waiters()
    var staleness: StalenessLimits
    /// Long bodies on their way.
    var bodies: [ConnectionID: LongBody] = [:]
    /// Large responses to committed writes that wait for memory, one per connection at most.
    var deferredResponses:
        [(connection: ConnectionID, plan: WritePlan, outcome: Outcome, context: AnswerContext)] = []
    /// Backups on their way.
    var downloads: [ConnectionID: Download] = [:]
    /// The backups that the node keeps by itself, if it does.
    var backupClock: BackupClock?
    /// What is copied between them; nil until there is one.
    var keptChanges: ChangesClock?
    /// How many answers are being made apart.
    var longReadCount = 0
    /// Reads that wait until history is complete, one for each connection at most.
    var readsOfThePast: [(connection: ConnectionID, plan: ReadPlan, deadline: Instant)] = []
    /// Streams of changes.
    var watches: WatchTable
    var watchEffects: [WatchEffect] = []
    /// Streams of whatever else there is news of.
    let streams = Streams()
    let seatLines = SeatLines()
    var requestIDs: RequestIDs
    /// Who asks for what, while there are users with rights.
    let callers = Callers()
    /// By what an administrator who has lost the way in is let in on this machine.
    var machineToken: MachineToken?
    /// What it shows to those who want to talk to it encrypted; nil if nobody can.
    var secrets: ServerSecrets?
    var secretFiles: SecretFiles?
    /// What is held for as long as a client stays connected.
    var holds = Holds()
    /// When something that is held must be seen to.
    var nextHold = Instant.never
    /// The requests under way that have a trace.
    var traced: [ConnectionID: TracedRequest] = [:]
    /// Makes this node's spans.
    var spans: SeededGenerator
    /// When a traced request was last worth a warning.
    var lastTrouble = Instant.zero
    /// The writes under way that are to be explained.
    var writeTimes = WriteTimes()
    /// When the last turn began to end; kept while ``writeTimes`` has any.
    var turnEnd = Instant.zero
    let inboxes: Inboxes
    /// What was sent to inboxes.
    let outbox = Outbox()
    /// What snapshots under way were told of logged messages; nil if none is.
    var loggedTold: LoggedTold?
    /// What is told by datagrams: who is there, and what time it is.
    let datagrams: Datagrams
    /// What this node, as a process, knows of the order of events.
    var clocks: ProcessClocks
    /// What time it is.
    let clockWatch = ClockWatch()
    /// What is noted for who asks what is wrong.
    let doctor = Doctor()
    /// The requests under way that carried a time.
    var clocked: Set<ConnectionID> = []
    /// What is wrong with the links, on purpose; nil unless that was enabled.
    let faults: FaultControl?
    /// The steps that the node's algorithms took.
    let trail: TransitionTrail
    /// How much each client uses, while there are limits.
    var meters = Meters()
    /// The requests that clients wait for.
    var underWay = RequestsUnderWay()
    /// Who asked for what, in memory and in a file, if there is one.
    let audit: AuditTrail
    let auditFile: AuditFile?
    var metrics: NodeMetrics
    /// What room there is in memory and on disk.
    var room: RoomWatch
    /// Whose copies are behind.
    var copies = CopyWatch()
    /// What goes behind the path of each request to other nodes, and when one is made for that alone.
    var remarks = ""
    var remarksAt = Instant.zero
    var leaderHint: AnswerContext.Leader?
    var leaderSince: WallTime?
    /// Why a move of leadership failed, while those who wait for it are told.
    var failedTransfer: String?
    var drain: Drain?
    /// Why clients are rejected; follows `node.outOfService` at the end of a turn.
    var outOfService: OutOfService?
    let consistency = ConsistencyRuntime()
    var failure: String?

    init(
        configuration: NodeConfiguration, roster: Roster, gate: Gate, poller: consuming Poller,
        signals: consuming SignalSource, server: consuming HTTPServer, socket: consuming UDPSocket,
        mailbox: Mailbox<NodeInput>, disk: Mailbox<LogCommand>,
        checkpoints: Mailbox<CheckpointCommand>, longReads: Mailbox<LongRead?>,
        passwords: Mailbox<PasswordJob?>, backups: Mailbox<BackupCommand>, peers: PeerTransport,
        addresses: AddressFinder, auditFile: AuditFile?, replica: Replica, entitlement: Entitlement,
        level: FormatLevel,
        seed: UInt64,
        report: @escaping @Sendable (NodeNews) -> Void
    ) {
        self.configuration = configuration
        self.roster = roster
        self.gate = gate
        self.report = report
        var settings = NativeAPI.Settings(
            nodeName: configuration.name, advertisedURL: roster.ownMember.clientURL,
            clusterName: configuration.clusterName, version: parleyVersion)
        settings.corsOrigins = configuration.corsOrigins
        settings.allowedHosts = configuration.allowHosts
        settings.limits.pageBytes = configuration.memory.share(of: .max)
        settings.limits.passwordHashBytes = PasswordForm.maxMemory(within: configuration.memory.limit)
        settings.memberNames = roster.members.map(\.name)
        settings.algorithms =
            [.raft, .membership, .link, .clock, .event, .broadcast, .snapshot, .lease]
            + SeatKind.allCases.map { .seat($0) } + [.task, .job, .group]
        api = NativeAPI(settings: settings)
        now = Clock.now()
        wall = Clock.wallTime()
        logTime = wall
        startedAt = now
        incarnation = Entropy.seed()
        self.poller = poller
        self.server = server
        self.signals = signals
        self.mailbox = mailbox
        self.disk = disk
        self.checkpoints = checkpoints
        self.longReads = longReads
        self.passwords = passwords
        self.backups = backups
        self.peers = peers
        self.addresses = addresses
        mayHaveUnprovenPeers = replica.raft.lastIndex > .zero
        node = Node(
            cluster: roster.cluster, peers: roster.peers.map(\.id), replica: replica,
            incarnation: incarnation)
        self.entitlement = entitlement
        levels = MemberLevels(own: configuration.highestLevel, peers: roster.peers.count)
        writtenLevel = level
        gate.ask(forUsers: node.replica.keyspace.access.isEnabled)
        peerConnections = [Set<ConnectionID>](repeating: [], count: roster.peers.count)
        requestIDs = RequestIDs(seed: seed)
        spans = SeededGenerator(seed: Entropy.seed())
        inboxes = Inboxes(
            own: configuration.name, capacity: configuration.memory.share(of: Inboxes.byteLimit))
        let process = UInt64(clamping: Clock.wallMicroseconds())
        datagrams = Datagrams(
            socket: socket,
            seal: DatagramSeal(
                cluster: roster.cluster.rawValue, own: roster.own, peers: roster.peers.map(\.id),
                keys: configuration.clusterKeys),
            roster: roster, process: process, at: now)
        trail = TransitionTrail(process: process)
        audit = AuditTrail(process: process, isWritten: auditFile != nil)
        self.auditFile = auditFile
        clocks = ProcessClocks(name: configuration.name)
        // The first event is the start.
        clocks.tick(at: wall)
        metrics = NodeMetrics()
        // After a restart at once, before the log loses entries that no incremental file has. A new cluster
        // gets its identity first.
        let delay: Instant.Span = replica.keyspace.historyID == nil ? .seconds(10) : .zero
        backupClock = configuration.keptBackups.map { [startedAt] in
            BackupClock(plan: $0, next: startedAt + min($0.interval, delay))
        }
        room = RoomWatch(budget: configuration.memory, folder: configuration.dataDirectory)
        watches = WatchTable(at: startedAt)
        staleness = StalenessLimits(electionTimeout: configuration.electionTimeout)
        faults = configuration.enablesFaults ? FaultControl() : nil
    }

    /// Runs until the node has stopped, or failed.
    func run() throws(StartError) {
        // What was due while the data was loaded is not late.
        runsSince = Clock.now()
        assessAuthState()
        try restoreOutOfService()
        sharePeersWithKeyring()
        followPeerAuthentication()
        while true {
            turn()
            if let failure { throw .failure(failure) }
            if hasStopped || discoveryWatch?.hasFoundCluster == true { return }
        }
    }

    private var deadline: Instant {
        // What an answer or a flush has surfaced is for the next turn.
        if !inbound.isEmpty { return .zero }
        var deadline = min(
            Self.deadline(of: &node), server.deadline, connectionDeadline, datagrams.deadline)
        if let faults { deadline = min(deadline, faults.deadline) }
        if !entitlement.isSettled { deadline = min(deadline, entitlement.deadline(of: node)) }
        deadline = min(deadline, levelDeadline, foundingDeadline, backupClock?.next ?? .never)
        deadline = min(deadline, keptChanges?.next ?? .never, consistency.deadline)
        deadline = min(deadline, membershipWaits.nextCheck)
        if drain != nil { deadline = min(deadline, now + .milliseconds(20)) }
        if let consultation = doctor.consultation { deadline = min(deadline, consultation.deadline) }
        return deadline
    }

    /// Taken in its place: to ask for a property copies the node.
    private static func deadline(of node: inout Node) -> Instant { node.deadline }

    private func turn() {
        let due = deadline
        poller.wait(until: due, into: &ready)
        // A deadline may have passed long before it began to count.
        let since = max(due, runsSince, now)
        now = Clock.now()
        let late = now - since
        if due > .zero, late > NodeMetrics.patience {
            metrics.wasLate(by: late)
            doctor.wasLate(by: late, at: now)
        }
        wall = clockWatch.civilTime(at: now, datagrams.probes)
        logTime = clockWatch.logTime(
            wall, after: node.replica.keyspace.lastTime, at: now, datagrams.probes)
        for event in ready {
            if server.owns(event.token) {
                server.handle(event, at: now, on: poller, into: &inbound)
            } else if event.token == Token.mailbox {
                drainMailbox()
            } else if event.token == Token.signals {
                takeSignals()
            } else if event.token == Token.datagrams {
                datagrams.receive(at: now, faults)
            }
        }
        server.decrypt(into: &inbound)
        if room.nextLook <= now || (room.earlyLook <= now && hasSettledWrites) { lookAtRoom() }
        if let consultation = doctor.consultation, consultation.deadline <= now { endConsultation() }
        if datagrams.deadline <= now { datagrams.wake(at: now) }
        // After a pause those who speak in datagrams know of it now.
        if doctor.nextLook <= now { lookAround() }
        // Questions about the time, and answers, don't wait for the turn.
        datagrams.flush(at: now, faults)
        tellMembership()
        if server.deadline <= now { server.expire(at: now, on: poller, into: &inbound) }
        if gate.hasRefused { noteEarlyRefusals() }
        if server.hasLargeBodies { screenLargeBodies() }
        if requests.hasPausedImports { resumePausedImports() }
        takeInbound()
        hearBroadcasts()
        hearMessages()
        if nextHold <= now { renewHolds() }
        if faults != nil { progressFaults() }
        if !entitlement.isSettled { progressEntitlement() }
        if consistency.deadline <= now { progressConsistency() }
        if levelDeadline <= now { progressLevel() }
        if foundingDeadline <= now { foundMembers() }
        if backupClock != nil { progressKeptBackups() }
        if keptChanges != nil { progressKeptChanges() }
        if Self.deadline(of: &node) <= now { step(.timeout) }
        endTurn()
        if discoveryWatch != nil { checkDiscoveryWatch() }
        if membershipWaits.nextCheck <= now { checkMembershipWaits() }
        progressDrain()
        followClocksOfEvents()
        progressConnections()
        datagrams.flush(at: now, faults)
        server.flush(at: now, on: poller, into: &inbound)
        writeAudit()
        if faults != nil { standStill() }
    }

    /// Steps the node; its effects are carried out at the end of the turn.
    func step(_ event: NodeEvent) { node.step(event, at: now, wall: logTime) }

    private func takeInbound() {
        var place = 0
        // Answering a request may bring the next pipelined one into the inbox.
        while place < inbound.count {
            let event = inbound[place]
            place += 1
            switch event {
            case .request(let connection, let request): handle(request, on: connection)
            case .closed(let connection): forget(connection)
            case .drained(let connection): tellUnsent(on: connection)
            }
        }
        inbound.removeAll(keepingCapacity: true)
    }

    private func endTurn() {
        if !writeTimes.isEmpty { turnEnd = Clock.now() }
        node.endTurn(at: now, wall: logTime, into: &effects)
        if node.memberChanges != followedMembers { followMembers() }
        if !departed.isEmpty { sayGoodbye() }
        // Before any response is built from the new state.
        if needsReauthorization { reauthorize() }
        for place in effects.indices { carryOut(effects[place]) }
        effects.removeAll(keepingCapacity: true)
        followPeerAuthentication()
        if let reason = node.outOfService {
            stayOutOfService(reason)
        } else if outOfService != nil {
            returnToService()
        }
        if loggedTold != nil { reachForCuts() }
        if metrics.isTimingCommit { metrics.committed(node.replica.raft.commit, at: now) }
        if !writeTimes.isEmpty { writeTimes.noteCommit(node.replica.raft.commit, at: turnEnd) }
    }

    private func drainMailbox() {
        mailbox.drain(into: &inputs)
        for place in inputs.indices { take(inputs[place]) }
        inputs.removeAll(keepingCapacity: true)
    }

    private func carryOut(_ effect: NodeEffect) {
        switch effect {
        case .log(let command):
            if case .persist(let persist) = command {
                let leads = node.replica.raft.role == .leader
                metrics.persisting(persist, leads: leads, at: now)
                if !writeTimes.isEmpty {
                    writeTimes.notePersist(persist, leads: leads, at: Clock.now())
                }
            }
            disk.deliver(command)
        case .checkpoint(let command): handOver(command)
        case .post(let envelope): post(envelope)
        case .answer(let request, let envelope, let wantsJSON):
            answer(request, envelope, wantsJSON: wantsJSON)
        case .fetch(let id, let reference, let source): fetch(id, reference, from: source)
        case .cancelFetch(let id): _ = peers.post(.cancelFetch(id: id))
        case .consistency(let effect): carryOut(effect)
        case .client(let effect): carryOut(effect)
        }
    }

    private func carryOut(_ effect: ReplicaEffect) {
        switch effect {
        case .answered(let token, let id, let outcome): finishWrite(token, id, outcome)
        case .refused(let token, let id, let refusal): failWrite(token, id, refusal)
        case .settled(let id, let outcome): settle(id, outcome)
        case .changed(let row): lookAgain(at: row)
        case .stepped(let step):
            metrics.stepped(step)
            record(step)
        case .replaced: lookAgainAtAll()
        case .readable(let token): finishRead(token)
        case .readRefused(let token, let refusal): failRead(token, refusal)
        case .deliver(let note): put(note)
        case .messageEnded(let number, let wasTaken):
            outbox.end(logged: number, wasTaken: wasTaken, at: wall)
        case .announced(let id, let said):
            put(
                Note(
                    sender: said.sender, recipient: "", channel: said.channel, id: id,
                    body: said.body))
        case .traced(let id, let trace, let peer, let reason): tell(id, trace, from: peer, reason)
        case .transferEnded(let target, let outcome): endTransfer(to: target, outcome)
        case .transition(let transition): note(transition)
        case .persist, .send, .readLog, .checkpoint, .fetchSnapshot, .frozen: break  // Done by the node.
        }
    }
}
