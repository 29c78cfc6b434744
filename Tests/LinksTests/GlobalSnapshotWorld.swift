import Primitives

@testable import Links

/// Accounts that transfer money over the links of a ``LinkWorld``, and send messages through a replicated
/// log, while snapshots are taken. Accounts survive a restart of their node.
struct GlobalSnapshotWorld {
    struct Account {
        var balance = 1_000
        /// The IDs of the transfers sent and received.
        var sent: Set<Int> = [], received: Set<Int> = []
        /// The transfers through the log that are known to be committed.
        var committed: Set<Int> = []
    }

    /// A transfer through the log. Its amount is zero, because the moment at which money would leave is
    /// undefined.
    private struct LoggedTransfer {
        var number: Int
        var mark: GlobalSnapshotStamp
    }

    struct Transfer {
        var from, to, amount: Int
        var isLetter = false
    }

    var net: LinkWorld
    var nodes: [GlobalSnapshots] = []
    var accounts: [Account]
    var transfers: [Transfer] = []
    /// All recorded account states. Snapshots refer to them by index.
    var recorded: [Account] = []
    /// The results of the completed snapshots.
    var complete: [GlobalSnapshotResult] = []
    /// Whether transfers carry snapshot tags. If not, only markers are used.
    var carriesTags = true
    private var heard = 0
    /// The uncommitted and the committed log entries.
    private var proposed: [LoggedTransfer] = [], log: [LoggedTransfer] = []
    /// Each node's applied log position, and its unread messages.
    private var applied: [Int], waiting: [[LoggedTransfer]]

    init(nodes count: Int, network: LinkWorld.Network = LinkWorld.Network(), seed: UInt64) {
        net = LinkWorld(nodes: count, network: network, seed: seed)
        accounts = Array(repeating: Account(), count: count)
        applied = Array(repeating: 0, count: count)
        waiting = Array(repeating: [], count: count)
        nodes = (0..<count).map { makeNode($0) }
    }

    private func makeNode(_ node: Int) -> GlobalSnapshots {
        GlobalSnapshots(
            localID: id(node), process: net.processes[node], peers: net.processes.indices.map { id($0) })
    }

    func id(_ node: Int) -> NodeID { NodeID(UInt64(node + 1)) }
    func index(_ node: NodeID) -> Int { Int(node.rawValue) - 1 }

    mutating func restart(_ node: Int) {
        net.restart(node)
        nodes[node] = makeNode(node)
    }

    mutating func pay(from node: Int, to peer: Int) {
        let transfer = Transfer(from: node, to: peer, amount: Int(net.random.next(below: 100)))
        accounts[node].balance -= transfer.amount
        accounts[node].sent.insert(transfers.count)
        var writer = ByteWriter()
        GlobalSnapshotID.write(carriesTags ? nodes[node].tags : [], to: &writer)
        writer.varint(UInt64(transfers.count))
        transfers.append(transfer)
        let guarantee: DeliveryGuarantee = net.random.next(below: 4) == 0 ? .fifo : .perfect
        _ = try? net.send(writer.take(), on: guarantee, from: node, to: peer)
        net.flush(node, peer)
    }

    mutating func write(from node: Int, to peer: Int) {
        accounts[node].sent.insert(transfers.count)
        let tags = carriesTags ? nodes[node].tags : []
        let mark = GlobalSnapshotStamp(node: id(node), process: net.processes[node], snapshots: tags)
        proposed.append(LoggedTransfer(number: transfers.count, mark: mark))
        transfers.append(Transfer(from: node, to: peer, amount: 0, isLetter: true))
    }

    /// Commits a random entry, applies part of the log on a random node, and may read its messages.
    private mutating func progressLog() {
        guard !proposed.isEmpty || !log.isEmpty else { return }
        if !proposed.isEmpty, net.random.next(below: 2) == 0 {
            log.append(proposed.remove(at: Int(net.random.next(below: UInt64(proposed.count)))))
        }
        let node = Int(net.random.next(below: UInt64(nodes.count)))
        apply(Int(net.random.next(below: UInt64(log.count - applied[node] + 1))), at: node)
        if net.random.next(below: 4) == 0 { read(at: node) }
    }

    /// Commits all entries and applies them on all nodes.
    mutating func finishLog() {
        log += proposed
        proposed = []
        for node in nodes.indices { apply(log.count - applied[node], at: node) }
    }

    private mutating func apply(_ count: Int, at node: Int) {
        var effects: [GlobalSnapshots.Effect] = []
        for letter in log[applied[node]..<applied[node] + count] {
            if transfers[letter.number].from == node { accounts[node].committed.insert(letter.number) }
            guard transfers[letter.number].to == node else { continue }
            waiting[node].append(letter)
            nodes[node].learn(letter.mark, piece: [UInt8](number: letter.number), into: &effects)
        }
        applied[node] += count
        nodes[node].advanceLogPosition(UInt64(applied[node]), into: &effects)
        carryOut(effects, node)
    }

    private mutating func read(at node: Int) {
        var effects: [GlobalSnapshots.Effect] = []
        for letter in waiting[node] { nodes[node].willDeliver(letter.mark, at: net.now, into: &effects) }
        carryOut(effects, node)
        accounts[node].received.formUnion(waiting[node].map(\.number))
        waiting[node] = []
    }

    mutating func begin(at node: Int, without absent: Set<NodeID> = []) -> GlobalSnapshotID? {
        var effects: [GlobalSnapshots.Effect] = []
        let id = nodes[node].begin(without: absent, at: net.now, into: &effects)
        carryOut(effects, node)
        return id
    }

    mutating func end(_ id: GlobalSnapshotID) -> GlobalSnapshotResult? {
        var effects: [GlobalSnapshots.Effect] = []
        let record = nodes[index(id.origin)].end(id, at: net.now, into: &effects)
        carryOut(effects, index(id.origin))
        return record
    }

    private mutating func carryOut(_ effects: [GlobalSnapshots.Effect], _ node: Int) {
        var (effects, next) = (effects, 0)
        while next < effects.count {
            switch effects[next] {
            case .record(let id):
                let piece = [UInt8](number: recorded.count)
                recorded.append(accounts[node])
                let letters = waiting[node].filter { !$0.mark.snapshots.contains(id) }
                nodes[node].record(
                    id, [piece] + letters.map { [UInt8](number: $0.number) }, at: UInt64(applied[node]),
                    into: &effects)
            case .send(let peer, let bytes, _):
                _ = try? net.send(bytes, kind: 1, on: .fifo, from: node, to: index(peer))
                net.flush(node, index(peer))
            case .complete(let id):
                if let record = nodes[node].end(id, at: net.now, into: &effects) { complete.append(record) }
            }
            next += 1
        }
    }

    mutating func run(for span: Instant.TimeAmount) {
        let end = net.now + span
        while net.step(until: end) {
            hear()
            progressLog()
        }
        for node in nodes.indices where nodes[node].deadline <= net.now { nodes[node].wake(at: net.now) }
    }

    private mutating func hear() {
        while heard < net.heard.count {
            let entry = net.heard[heard]
            heard += 1
            var effects: [GlobalSnapshots.Effect] = []
            switch entry.effect {
            case .connected(_, let process):
                nodes[entry.node].observeProcess(process, of: id(entry.peer), into: &effects)
            case .deliver(let message) where message.kind == 1:
                nodes[entry.node].receive(message.bytes, from: id(entry.peer), at: net.now, into: &effects)
            case .deliver(let message):
                var reader = ByteReader(message.bytes)
                guard let tags = try? GlobalSnapshotID.read(from: &reader), let number = try? reader.count()
                else {
                    continue
                }
                nodes[entry.node].willDeliver(
                    from: id(entry.peer), after: tags, piece: [UInt8](number: number), at: net.now,
                    into: &effects)
                carryOut(effects, entry.node)
                accounts[entry.node].balance += transfers[number].amount
                accounts[entry.node].received.insert(number)
                continue
            default: continue
            }
            carryOut(effects, entry.node)
        }
    }

    /// Returns the log messages that a snapshot shows as in flight.
    func loggedTransfersInFlight(in record: GlobalSnapshotResult) -> [Int] {
        record.parts.flatMap { $0.pieces.dropFirst().map(\.number) }.filter { transfers[$0].isLetter }
    }

    /// Returns a snapshot's total amount and its inconsistencies.
    func verify(_ record: GlobalSnapshotResult) -> (total: Int, flaws: [String]) {
        var accounts: [Int: Account] = [:]
        var inFlight: Set<Int> = []
        for part in record.parts {
            let numbers = part.pieces.map(\.number)
            accounts[index(part.node)] = recorded[numbers[0]]
            inFlight.formUnion(numbers.dropFirst())
        }
        var flaws: [String] = []
        for account in accounts.values {
            for number in account.received
            where accounts[transfers[number].from]?.sent.contains(number) == false {
                flaws.append("\(number) was received before it was sent")
            }
        }
        for number in inFlight {
            let transfer = transfers[number]
            if accounts[transfer.from]?.sent.contains(number) == false {
                flaws.append("\(number) was on its way before it was sent")
            }
            if accounts[transfer.to]?.received.contains(number) != false {
                flaws.append("\(number) was received, and still on its way")
            }
        }
        for account in accounts.values where record.isComplete {
            for number in account.committed.subtracting(inFlight)
            where accounts[transfers[number].to]?.received.contains(number) == false {
                flaws.append("\(number) was sent through the log, and is nowhere")
            }
        }
        let total = accounts.values.reduce(0) { $0 + $1.balance }
        return (total + inFlight.reduce(0) { $0 + transfers[$1].amount }, flaws.sorted())
    }
}

extension [UInt8] {
    /// The bytes of a number, least significant first.
    fileprivate init(number: Int) {
        var writer = ByteWriter()
        writer.varint(UInt64(number))
        self = writer.take()
    }

    fileprivate var number: Int {
        var reader = ByteReader(self)
        return (try? reader.count()) ?? -1
    }
}
