import API
import Admission
import HTTP
import Messaging
import NodeServices
import Primitives
import ReplicaRuntime
import Transport

/// A client's request that is relayed as a command.
final class RelayedCommand {
    let request: Request
    let handle: RequestHandle
    let target: ShardTarget
    let item: CommandFrame.Item
    let startedAt: Instant

    init(
        _ request: Request, on handle: RequestHandle, to target: ShardTarget, as item: CommandFrame.Item,
        at now: Instant
    ) {
        self.request = request
        self.handle = handle
        self.target = target
        self.item = item
        startedAt = now
    }
}

/// One frame on its way to a replica. It is sent once, and reports each of its commands exactly once.
final class FrameCall {
    enum Report {
        case result(CommandResult)
        /// The frame has ended without a result for the command.
        case lost(RelayCall.FirstAttempt.End)
    }

    let node: NodeID
    private unowned let client: RelayClient
    /// Nil for those that have been reported.
    private var commands: [RelayedCommand?]
    /// The clients' shares of the relay that the frame uses.
    private var shares: [(owner: FlowKey, count: Int)] = []
    private let sentAt: Instant
    private var deadline: Instant = .never
    private var wasAlive: Bool
    private var reader: CommandResultReader = CommandResultReader()
    /// Both are nil once the frame has ended.
    private var call: PeerCall?
    private var handler: ((RelayedCommand, Report) -> Void)?

    /// `commands` are all reads, or all writes.
    init(
        _ commands: [RelayedCommand], header: CommandFrame.Header, through client: RelayClient,
        handler: @escaping (RelayedCommand, Report) -> Void
    ) {
        node = header.recipient
        self.client = client
        self.commands = commands
        self.handler = handler
        sentAt = client.now
        wasAlive = client.selector.gossipState(of: node) == .alive
        var timeout: Instant.TimeAmount = .zero
        for (index, command) in commands.enumerated() {
            if index > 0, command.item.sender == commands[index - 1].item.sender {
                shares[shares.count - 1].count += 1
            } else {
                shares.append((client.owner(of: command.handle, inNamespace: command.target.baseName), 1))
            }
            timeout = max(timeout, command.item.command.timeout)
            if command.item.write == nil {
                let patience: Instant.TimeAmount = RelayCall.failoverTime(
                    within: command.item.command.timeout)
                deadline = min(deadline, command.startedAt + patience)
            }
        }
        deadline = min(deadline, sentAt + timeout + RelayCall.grace)
        for share in shares { client.countCommands(share.count, for: share.owner) }
        call = client.send(CommandFrame(header: header, items: commands.map(\.item))) { [self] in receive($0)
        }
    }

    var hasEnded: Bool { call == nil }

    func checkTimeout() {
        guard let call else { return }
        let isOverdue: Bool = client.now - sentAt > RelayCall.quickRejection
        if client.selector.hasVanished(node, wasAlive: &wasAlive, isOverdue: isOverdue)
            || deadline <= client.now
        {
            end(.failed("it does not respond", mayHaveExecuted: call.isSent))
        }
    }

    private func receive(_ report: CallReport) {
        guard let call else { return }
        if let (status, lines) = report.head, status != 200 {
            var response: Response = Response(status: status, fieldLines: lines)
            response.body = report.body
            let isDeclined: Bool = response.fieldText(RelayMessage.servedHeader.description) != nil
            return end(isDeclined ? .declined : .unserved(response))
        }
        guard let results = reader.read(report.body),
            results.allSatisfy({ commands.indices.contains($0.index) })
        else { return end(.failed("its response is not valid", mayHaveExecuted: true)) }
        for (index, result) in results {
            if let command = commands[index].take() { handler?(command, .result(result)) }
        }
        switch report.end {
        case nil: client.peers.acknowledge(report.body.count, of: call)
        case .success?: end(.failed("its response was cut off", mayHaveExecuted: true))
        case .failure(let error)?:
            if !error.reached { client.recordConnectFailure(of: node) }
            end(.failed(error.reason, mayHaveExecuted: error.reached))
        }
    }

    /// `reason` applies to the commands that have no result.
    private func end(_ reason: RelayCall.FirstAttempt.End) {
        guard let call = call.take(), let handler = handler.take() else { return }
        client.endFrame(call)
        for share in shares { client.countCommands(-share.count, for: share.owner) }
        for case let command? in exchange(&commands, with: []) { handler(command, .lost(reason)) }
    }
}
