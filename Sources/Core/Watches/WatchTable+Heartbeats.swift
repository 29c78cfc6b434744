// Heartbeats, bookmarks and stream timeouts.

import Primitives
import Store

extension WatchTable {
    /// Schedules a stream's next deadline in the timer wheel.
    mutating func schedule(_ slot: UInt32) {
        let tick = wheel.tick(for: dueAt(slot))
        guard tick < watchers[Int(slot)].scheduled else { return }
        watchers[Int(slot)].scheduled = tick
        wheel.insert(slot, at: tick)
    }

    /// Returns the time of a stream's next heartbeat, bookmark or timeout.
    private func dueAt(_ slot: UInt32) -> Instant {
        let watcher = watchers[Int(slot)]
        var due = watcher.lastSent + heartbeatInterval(of: slot)
        if let interval = watcher.bookmarkInterval { due = min(due, watcher.lastBookmark + interval) }
        return min(due, watcher.end)
    }

    /// Returns a stream's heartbeat interval. It varies slightly by slot, so that streams that were opened
    /// together are not all due at once.
    private func heartbeatInterval(of slot: UInt32) -> Instant.TimeAmount {
        limits.heartbeat
            - Instant.TimeAmount(nanoseconds: limits.heartbeat.nanoseconds / 1024 * Int64(slot % 256 + 8))
    }

    mutating func handleDeadlines(at now: Instant, wall: WallTime, into effects: inout [WatchEffect]) {
        wheel.advance(to: now, into: &due)
        var bookmarks: [WatchFormat: (revision: Revision, piece: [UInt8])] = [:]
        for (slot, tick) in due where watchers[Int(slot)].scheduled == tick {
            watchers[Int(slot)].scheduled = TimerWheel.none
            guard watchers[Int(slot)].state != .free else { continue }
            if watchers[Int(slot)].end <= now {
                guard watchers[Int(slot)].state == .snapshot || watchers[Int(slot)].isMidRevision else {
                    finish(slot, at: now, wall: wall, into: &effects)
                    continue
                }
                // A regular end would pass a part of a snapshot or revision off as the whole.
                watchers[Int(slot)].end = now + .milliseconds(100)
            }
            if dueAt(slot) <= now { sendHeartbeat(slot, at: now, wall: wall, &bookmarks, into: &effects) }
            schedule(slot)
        }
        due.removeAll(keepingCapacity: true)
    }

    private mutating func sendHeartbeat(
        _ slot: UInt32, at now: Instant, wall: WallTime,
        _ bookmarks: inout [WatchFormat: (revision: Revision, piece: [UInt8])],
        into effects: inout [WatchEffect]
    ) {
        let format = filter(of: slot).format
        // Restart the heartbeat interval even if nothing can be sent now, so that the next attempt comes a
        // full interval later.
        defer {
            watchers[Int(slot)].lastSent = now
            watchers[Int(slot)].lastBookmark = now
        }
        let piece: [UInt8]
        if let revision = lastSentRevision(to: slot), !watchers[Int(slot)].isMidRevision {
            if let written = bookmarks[format], written.revision == revision {
                piece = written.piece
            } else {
                piece = encoder.bookmark(revision, at: wall, format)
                bookmarks[format] = (revision, piece)
            }
        } else if watchers[Int(slot)].state == .ahead {
            piece = encoder.waiting(for: watchers[Int(slot)].next, at: wall, format)
        } else {
            return
        }
        // A stream with a backlog of unsent bytes needs no heartbeat.
        guard watchers[Int(slot)].unsent <= unsentLimit / 2 else { return }
        send(piece, to: slot, at: now, into: &effects)
    }

    /// Ends a stream whose timeout has expired.
    private mutating func finish(
        _ slot: UInt32, at now: Instant, wall: WallTime, into effects: inout [WatchEffect]
    ) {
        if let revision = lastSentRevision(to: slot) {
            send(
                encoder.bookmark(revision, at: wall, filter(of: slot).format), to: slot, at: now,
                into: &effects)
        }
        effects.append(.end(watchers[Int(slot)].token))
        remove(slot: slot)
    }
}
