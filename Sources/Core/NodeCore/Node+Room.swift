public import Primitives
import Replication

extension Node {
    /// Gives up the state to make room for that of a snapshot, which must follow before anything else
    /// happens.
    public mutating func dropState() { replica.dropState() }

    /// So many bytes of writes that need room may be taken until this is told again, and `reserve` bytes of
    /// writes that finish work.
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
