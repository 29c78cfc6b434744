import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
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
import Watches
import Workers

/// The start time of the event loop's current turn.
final class LoopClock {
    /// A plain number that is only read or assigned whole, so it needs no exclusivity checks.
    @exclusivity(unchecked) private(set) var now: Instant = Clock.now()

    init() {}

    func beginTurn() {
        let time: Instant = Clock.now()
        assert(time >= now, "the monotonic clock went backwards")
        now = time
    }
}
