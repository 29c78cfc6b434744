// Dispatches what the other threads report to the node loop.
import Consensus
import Diagnostics
import Links
import NodeCore
import Primitives
import Replication
import TLS

extension NodeLoop {
    func take(_ input: NodeInput) {
        switch input {
        case .log(let report, let took): take(report, took)
        case .checkpoint(let report): take(report)
        case .partsTaken(let count): noteWaitingParts(-count)
        case .fatal(let reason): failure = reason
        case .clusterFound: discoveryWatch?.hasFoundCluster = true
        case .peer(let report): take(report)
        case .address(let peer, let address): datagrams.note(address, of: peer)
        case .name(let peer, let place, let took, let isFound):
            let name = NameFigures(of: name(of: peer), place: place, took: took, isFound: isFound)
            doctor.note(name, of: peer)
        case .password(let result): take(result)
        case .read(let result): take(result)
        case .backup(let report): take(report)
        case .keptBackup(let position, let failure): takeKept(position, failure)
        case .secrets(let news): take(news)
        case .keptChanges(let last, let failure): takeKeptChanges(upTo: last, failure)
        case .audit(let news): report(news)
        case .hashed(let round, let digest): step(.hashed(round, digest))
        }
    }

    private func take(_ news: SecretFiles.News) {
        switch news {
        case .certificates:
            report(.notice("the files for TLS have changed: new connections use them"))
            for warning in secrets?.warnings(hasPeers: !roster.peers.isEmpty) ?? [] {
                report(.warning(warning))
            }
        case .failure(let reason): report(.warning("keys and certificates stay as they were: \(reason)"))
        case .reloaded(let line, let hasFailed): report(hasFailed ? .warning(line) : .notice(line))
        case .keys(let keys):
            gate.keyring.use(keys)
            report(.notice("the cluster's keys are others: \(keys.count) are taken"))
        }
    }

    private func take(_ news: LogReport, _ took: Instant.Span) {
        switch news {
        case .persisted(let sequence, _):
            metrics.synced(took)
            doctor.synced(took, at: now)
            if !writeTimes.isEmpty { writeTimes.noteDurable(sequence, at: now) }
        case .shown(ChangesClock.token, let entries): takeChanges(entries)
        case .shown(let token, let entries): showLog(token, entries)
        case .size(let bytes): metrics.logBytes = bytes
        case .storage(let isShort):
            // The next resource check passes this on, together with the free space.
            room.isLogShort = isShort
            room.nextLook = .zero
            return
        case .cut:
            waiters.isStirred = true  // The newest checkpoint counts from now on.
            keptChanges?.logWasCut(at: now)
        case .read: break
        }
        step(.log(news))
    }

    func take(_ news: CheckpointReport) {
        switch news {
        case .written(_, _, let bytes, let took): metrics.checkpointed(bytes: bytes, took: took)
        case .failed(let reason): report(.warning("no checkpoint: \(reason)"))
        case .damaged(let position, let reason):
            metrics.foundDamagedCheckpoint()
            report(.warning("checkpoint \(position) is damaged, a new one is written: \(reason)"))
        case .part(let request, let offset, let bytes, let total): answerPart(request, offset, bytes, total)
        case .snapshotFailed(let reference, let reason):
            report(.warning("the leader's snapshot \(reference.position) could not be installed: \(reason)"))
        case .snapshotStored(let reference): return replaceState(by: reference)
        case .snapshotLoaded: break
        }
        step(.checkpoint(news))
        switch news {
        case .written: endCheckpoint(hasFailed: false)
        case .failed: endCheckpoint(hasFailed: true)
        default: break
        }
    }
}
