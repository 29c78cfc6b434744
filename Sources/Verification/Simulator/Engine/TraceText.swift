// Short descriptions of events, effects and messages for traces.

import Consensus
import Linearizability
import Primitives
import Replication
import Store
import WAL

enum TraceText {
    static func text(_ transmission: Transmission) -> String {
        """
        \(transmission.kind.rawValue) \(transmission.number) from n\(transmission.from + 1) to \
        n\(transmission.to + 1)
        """
    }

    static func text(_ event: NodeEvent) -> String {
        switch event {
        case .timeout: "timeout"
        case .write(let write): "write #\(write.token)"
        case .read(let token, _): "read #\(token)"
        case .transferLeadership(let target): "transfer to \(target.map { "n\($0)" } ?? "anyone")"
        case .peerRequest(_, let envelope):
            ">n\(envelope.from).\(envelope.batch)\(text(envelope.messages))"
        case .peerRequestClosed: "!request connection closed"
        case .peerResponded(let peer, let batch, let envelope):
            "<n\(peer).\(batch)\(text(envelope?.messages ?? []))"
        case .peerFailed(let peer, let batch, let reached):
            "!n\(peer).\(batch) failed\(reached ? "" : ", never arrived")"
        case .peerDisconnected(let peer): "!n\(peer) disconnected"
        case .log(let report): text(report)
        case .checkpoint(let report): text(report)
        case .fetched(let id, let offset, let bytes, let isLast):
            "fetch \(id) received \(bytes.count) bytes at offset \(offset)\(isLast ? ", last chunk" : "")"
        case .fetchFailed(let id): "!fetch \(id) failed"
        case .hashed(let round, _): "state hashed at index \(round.index)"
        }
    }

    static func text(_ effect: NodeEffect) -> String {
        switch effect {
        case .log(let command): text(command)
        case .checkpoint(let command): text(command)
        case .post(let envelope): "request n\(envelope.to).\(envelope.batch)\(text(envelope.messages))"
        case .respond(_, let envelope): "respond n\(envelope.to)\(text(envelope.messages))"
        case .fetch(let id, let reference, let source):
            "fetch \(id): snapshot \(reference.position) from n\(source)"
        case .cancelFetch(let id): "cancel fetch \(id)"
        case .consistency(.hash(_, let round)): "hash the state at index \(round.index)"
        case .consistency(.cancel): "cancel hashing"
        case .consistency(.compared(let comparison)): DigestMessage.result(comparison).summary
        case .client(let effect): text(effect)
        }
    }

    private static func text(_ effect: ReplicaEffect) -> String {
        switch effect {
        case .applied(let token, _, let outcome): "#\(token) \(text(outcome))"
        case .rejected(let token, _, let rejection): "#\(token) rejected: \(rejection)"
        case .inShard(let shard, let effect): "shard \(shard): \(text(effect))"
        case .readable(let token): "#\(token) read can be served"
        case .readRejected(let token, let rejection): "#\(token) read rejected: \(rejection)"
        case .transition(let transition):
            """
            role changed from \(transition.from) to \(transition.to) in term \(transition.term): \
            \(transition.reason)
            """
        case .transferEnded(let target, let outcome):
            "transfer to \(target.map { "n\($0)" } ?? "anyone") ended: \(outcome)"
        case .settled(let id, let outcome): "waiting request \(id) completed: \(text(outcome))"
        case .changed(let row): "changed: \(row)"
        case .stepped(let step): "transition: \(step)"
        case .replaced: "the store's state was replaced"
        case .announced(let id, let announcement): "\(id) broadcasts \(announcement.body.count) bytes"
        case .messageEnded(let number, let wasTaken): "message \(number) \(wasTaken ? "taken" : "expired")"
        case .deliver(let note): "message for \(note.recipient)"
        case .traced(let id, _, let peer, _): "traced write \(id) from \(peer)"
        case .persist, .send, .readLog, .checkpoint, .fetchSnapshot, .frozen: "?"
        }
    }

    static func text(_ command: LogCommand) -> String {
        switch command {
        case .persist(let persist): text(persist)
        case .read(let replicate): "read \(replicate.range.lowerBound)..<\(replicate.range.upperBound)"
        case .inspect: "show"
        case .resize(let bytes): "resize segments to \(bytes)"
        case .compact(let below, _): "compact below \(below)"
        case .stop: "stop"
        }
    }

    private static func text(_ persist: Persist) -> String {
        var parts = ["persist \(persist.sequence)"]
        if let position = persist.resetTo { parts.append("reset to \(position)") }
        if let first = persist.entries.first, let last = persist.entries.last {
            parts.append("\(first.index)...\(last.index)@\(last.term)")
        }
        if let state = persist.hardState {
            parts.append(
                "term \(state.term) vote \(state.vote.map { "n\($0)" } ?? "-") commit \(state.commit)")
        }
        if !persist.thenSend.isEmpty {
            parts.append("then \(persist.thenSend.map(text).joined(separator: " "))")
        }
        return parts.joined(separator: " ")
    }

    static func text(_ report: LogReport) -> String {
        switch report {
        case .persisted(let sequence, _): "persisted \(sequence)"
        case .read(let replicate, let entries):
            "read \(entries.count) entries from index \(replicate.range.lowerBound)"
        case .inspected: "shown"
        case .compact(_, let first): "log compacted, first index is now \(first)"
        case .size(let bytes): "log of \(bytes) bytes"
        case .storage(let isShort): isShort ? "DISK FULL" : "disk has free space"
        }
    }

    static func text(_ command: CheckpointCommand) -> String {
        switch command {
        case .write(_, let reference): "write checkpoint \(reference.position)"
        case .abort: "abort checkpoint"
        case .dropFallback: "drop older checkpoints"
        case .throttle(let isOn): "throttle \(isOn ? "on" : "off")"
        case .serve(_, let position, let offset, _): "serve snapshot \(position) from offset \(offset)"
        case .beginReceiving(let reference): "begin receiving snapshot \(reference.position)"
        case .receive(_, let offset, let bytes, let isLast):
            "receive \(bytes.count) snapshot bytes at offset \(offset)\(isLast ? ", last chunk" : "")"
        case .stop: "stop"
        }
    }

    static func text(_ report: CheckpointReport) -> String {
        switch report {
        case .written(let reference, let cutBelow, let bytes, _):
            "checkpoint \(reference.position) written, \(bytes) bytes, compact below \(cutBelow)"
        case .failed(let reason): "checkpoint failed: \(reason)"
        case .part(_, let offset, let bytes, let total):
            "snapshot chunk of \(bytes?.count ?? -1) bytes at offset \(offset), total size \(total)"
        case .snapshotLoaded(_, let reference): "snapshot \(reference.position) loaded"
        case .snapshotStored(let reference): "snapshot \(reference.position) stored"
        case .damaged(let position, let reason): "checkpoint \(position) is damaged: \(reason)"
        case .snapshotFailed(let reference, let reason): "snapshot \(reference.position) failed: \(reason)"
        }
    }

    private static func text(_ messages: [PeerMessage]) -> String {
        "(" + messages.map(text).joined(separator: " ") + ")"
    }

    private static func text(_ message: PeerMessage) -> String {
        switch message {
        case .consensus(let message): text(message)
        case .forward(let forward): "forward:\(forward.commands.count)@\(forward.term)"
        case .forwardRejected(let rejection): "forwardRefused:\(rejection.requests.count) \(rejection.reason)"
        case .transfer(let target): "transfer:\(target.map { "n\($0)" } ?? "anyone")"
        case .inbox: "note"
        case .quiesce: "quiesce"
        case .wake: "wake"
        case .probe: "probe"
        case .padding: "padding"
        case .linkFailures(let count): "\(count) link failures"
        case .checkHeartbeats: "check heartbeats"
        case .checkReport: "check report"
        case .digest(let message): "digest \(message.summary)"
        }
    }

    private static func text(_ message: Message) -> String {
        let term = "@\(message.term)"
        switch message.body {
        case .append(let append):
            return "append\(term) after \(append.previous) +\(append.entries.count) commit \(append.commit)"
        case .appendResponse(let response):
            switch response.outcome {
            case .matched(let index): return "matched\(term) \(index)"
            case .rejected(let hint, let last): return "rejected\(term) hint \(hint) last \(last)"
            }
        case .heartbeat(let heartbeat):
            return "heartbeat\(term) commit \(heartbeat.commit) round \(heartbeat.round)"
        case .heartbeatResponse(let round): return "heartbeatAck\(term) \(round)"
        case .voteRequest(let request):
            return "\(request.isPreVote ? "prevote?" : "vote?")\(term) last \(request.last)"
                + (request.isTransfer ? " transfer" : "")
        case .voteResponse(let response):
            return "\(response.isPreVote ? "prevote" : "vote")\(term) \(response.granted ? "yes" : "no")"
        case .installSnapshot(let reference): return "snapshot\(term) \(reference.position)"
        case .timeoutNow: return "timeoutNow\(term)"
        case .readIndexRequest(let token): return "readIndex?\(term) \(token)"
        case .readIndexResponse(let token, let index):
            return "readIndex\(term) \(token) \(index.map { "\($0)" } ?? "no")"
        }
    }
}

extension TraceText {
    static func text(_ key: [UInt8]) -> String {
        key.count <= 24
            ? String(decoding: key, as: UTF8.self) : String(decoding: key.prefix(20), as: UTF8.self) + "…"
    }

    static func text(_ action: ClientAction) -> String {
        switch action {
        case .write(let operation, let forwards): text(operation) + (forwards ? "" : " (no forwarding)")
        case .get(let key, let isStale): "get \(text(key))\(isStale ? " (stale)" : "")"
        case .range(let range, let limit, let isStale):
            "range \(text(range.start))…, limit \(limit)\(isStale ? " (stale)" : "")"
        case .evaluate(let transaction): "evaluate: \(transaction.recorded.summary)"
        }
    }

    private static func text(_ operation: Store.Operation) -> String {
        switch operation {
        case .put(let key, let value, let condition, _):
            "put \(text(key)) = \(text(value))\(condition.map { " if \($0)" } ?? "")"
        case .delete(let key, let condition, _, let mustExist):
            "delete \(text(key))\(condition.map { " if \($0)" } ?? "")\(mustExist ? ", must exist" : "")"
        case .deleteRange(let range): "delete range \(text(range.start))…"
        case .increment(let key, let amount): "increment \(text(key)) by \(amount)"
        case .batch(let puts, let createOnly):
            "batch \(puts.map { "\(text($0.key)) = \(text($0.value))" }.joined(separator: ", "))"
                + (createOnly ? " (create only)" : "")
        case .compact(let revision): "compact \(revision)"
        case .leasedPut(let key, let value, let condition, _, let lease):
            "put \(text(key)) = \(text(value)) with lease \(lease)\(condition.map { " if \($0)" } ?? "")"
        case .coordinate(let command): "\(command)"
        case .typed(let type, let operation): "\(text(operation)) as \(type)"
        case .fenced(let fences, let operation): "\(text(operation)) fenced by \(fences)"
        case .transaction(let transaction): transaction.recorded.summary
        }
    }

    static func text(_ outcome: Outcome) -> String {
        switch outcome {
        case .put(let put): "put at revision \(put.revision)"
        case .deleted(let count, let revision, _): "deleted \(count) keys at revision \(revision)"
        case .incremented(let value, let revision, _): "incremented to \(value) at revision \(revision)"
        case .batch(let results, let revision): "batch of \(results.count) puts at revision \(revision)"
        case .compacted(let revision): "compacted \(revision)"
        case .transaction(let outcome, let revision):
            """
            \(outcome.succeeded ? "then" : "else") branch at revision \(revision): \
            \(outcome.recorded(upTo: nil).summary)
            """
        case .replayed(let outcome, let original): "replay of \(original): \(text(outcome))"
        case .coordinated(let outcome): "\(outcome)"
        case .rejected(let rejection): "rejected by the store: \(rejection)"
        }
    }

    static func text(_ outcome: ClientOutcome) -> String {
        switch outcome {
        case .written(let outcome): text(outcome)
        case .item(let item, let revision):
            """
            \(item.map { "\(text($0.value)) (mod revision \($0.modRevision))" } ?? "nothing") at revision \
            \(revision)
            """
        case .items(let items, let more, let revision):
            "\(items.map { "\(text($0.key))=\(text($0.value))" }.joined(separator: " "))"
                + "\(more ? " …" : "") at \(revision)"
        case .evaluated(let outcome, let revision):
            "evaluated at revision \(revision), the outcome would be: \(text(outcome))"
        case .refused(let reason): "REJECTED: \(reason)"
        case .unknown(let reason): "UNKNOWN: \(reason)"
        }
    }
}
