import API
package import NodeServices
import Primitives

extension NamespaceReplica {
    /// Passes a frame's writes to their shards at once, and its reads after one read index for all.
    package func serve(_ frame: CommandFrame, reply: FrameReply) {
        wake()
        let version: UInt64 = frame.header.accessVersion
        var reads: [CommandCall] = []
        var timeout: Instant.TimeAmount?
        for (index, item) in frame.items.enumerated() {
            let call: CommandCall = CommandCall(item, at: index, reply: reply, arrivedAt: now)
            if item.command.isWrite {
                pass(call) { $0.admit(call, accessVersion: version) }
            } else {
                reads.append(call)
                timeout = min(timeout ?? item.command.timeout, item.command.timeout)
            }
        }
        guard let timeout else { return }
        // The replica's own table keeps the closure.
        let token: UInt64 = core.pending.insert(
            .continuation { [unowned self, reads] failure in
                for call in reads {
                    if failure == nil {
                        pass(call) { $0.admit(call, accessVersion: version) }
                    } else if let failure, call.item.command.timeout == timeout {
                        pass(call) { $0.fail(call, Problem(failure)) }
                    } else {
                        // Its client is willing to wait longer.
                        call.finish(.declined)
                    }
                }
            })
        core.requestReadIndex(token: token, deadline: now + timeout)
    }

    private func pass(_ call: CommandCall, _ body: (CommandHandler) -> Void) {
        if !touch(call.item.shard, { body($0.commands) }) { call.finish(.declined) }
    }
}
