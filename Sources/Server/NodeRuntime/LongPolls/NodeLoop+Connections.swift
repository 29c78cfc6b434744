// What connections may be busy with for longer than a turn. Whatever else they are to wait for or to be told
// has its line in each of these functions.
import Consensus
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store
import Watches

extension NodeLoop {
    /// When one of them must be seen to.
    var connectionDeadline: Instant {
        if hasReadyBody || hasReadyResponse || hasReadyDownload || requests.hasPausedImports { return .zero }
        // In their place: to ask this object for them copies them.
        func deadline(of watches: inout WatchTable) -> Instant { watches.deadline }
        // Watches rest while history is behind, and the replica has a deadline for that.
        let watching = node.replica.keyspace.isHistoryComplete ? deadline(of: &watches) : .never
        return min(waiters.deadline, nextHold, watching, streams.deadline, callers.nextEnd, stalenessDeadline)
    }

    /// Gives all of them what they are due.
    func progressConnections() {
        if needsReauthorization { progressCallers() }
        if !readsOfThePast.isEmpty { progressReadsOfThePast() }
        settleWaiters()
        if !deferredResponses.isEmpty { sendDeferredResponses() }
        progressBodies()
        progressDownloads()
        progressWatches()
        progressStreams()
        if stalenessDeadline <= now { endStaleClients() }
    }

    /// Ends what is held back and what is told: the node stops.
    func endConnections() {
        waiters.endAll()
        settleWaiters()
        endHolds()
        endWatches()
        streams.stirAll()
    }

    /// A connection is gone. When the last one of a peer goes, its process may be gone too.
    func forget(_ connection: ConnectionID) {
        noteLoss(of: connection)
        if let waiter = waiters.remove(connection) { giveUp(waiter) }
        if !holds.isEmpty { letGo(connection) }
        bodies[connection] = nil
        endDownload(connection)
        watches.remove(connection.number)
        streams.remove(connection)
        traced[connection] = nil
        doctor.consultation?.askers.removeAll { $0.connection == connection }
        callers[connection] = nil
        clocked.remove(connection)
        for place in peerConnections.indices where peerConnections[place].remove(connection) != nil {
            step(.peerRequestGone(PeerRequestID(connection)))
            if peerConnections[place].isEmpty { levels.forget(place) }
            // On a link that is cut nobody learns of that.
            if peerConnections[place].isEmpty, faults == nil || !isCut(from: node.links[place].id) {
                step(.peerDisconnected(node.links[place].id))
            }
        }
    }
}
