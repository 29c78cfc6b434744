public import Primitives
import Replication

extension Node {
    /// Gives up the state to make room for that of a snapshot, which must follow before anything else
    /// happens.
    public mutating func dropState() { replica.dropState() }

    /// Sets how many bytes of writes are admitted until the next call: `bytes` of those that add data, and
    /// `reserve` of those that finish work.
    public mutating func allowWrites(bytes: Int, reserve: Int = .max, at now: Instant, wall: WallTime) {
        replica.allowReserve(bytes: reserve)
        step(.memory(room: bytes), now, wall)
    }

    /// Whether so many disks are short of space that it does not matter who leads.
    public mutating func noteFullDisks(_ areFull: Bool, at now: Instant, wall: WallTime) {
        step(.othersShortOfSpace(areFull), now, wall)
    }

    /// The disk is short of space, and another checkpoint would make the log shorter.
    public mutating func wantCheckpoint(at now: Instant, wall: WallTime) {
        step(.checkpointWanted, now, wall)
    }
}
