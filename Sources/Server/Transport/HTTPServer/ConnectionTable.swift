import HTTP
import Platform
import Primitives

/// The open connections, indexed by slot number. Each slot has a generation counter, which distinguishes the
/// successive connections that use it.
struct ConnectionTable: ~Copyable {
    struct SlotMetadata {
        var generation: UInt32 = 0
        var isOpen = false
        /// The tick at which this slot is scheduled in the timer wheel. It is kept after the connection
        /// closes, so that the slot's next connection does not pile up more stale wheel entries.
        var scheduled = TimerWheel.none
    }

    // Manually allocated, because an array can't hold noncopyable values. Only the slots of open connections
    // are initialized.
    private var slots: UnsafeMutablePointer<Slot>
    private var capacity = 64
    var metadata: [SlotMetadata] = []
    private var free: [UInt32] = []
    private(set) var count = 0

    init() { slots = .allocate(capacity: capacity) }

    deinit {
        for index in metadata.indices where metadata[index].isOpen { (slots + index).deinitialize(count: 1) }
        slots.deallocate()
    }

    /// Stores a connection in a free slot.
    mutating func insert(_ slot: consuming Slot) -> ConnectionID {
        let index = free.popLast().map(Int.init) ?? addSlot()
        (slots + index).initialize(to: slot)
        metadata[index].isOpen = true
        count += 1
        return ConnectionID(slot: UInt32(index), generation: metadata[index].generation)
    }

    /// Closes a connection's socket and frees its slot.
    mutating func remove(_ index: Int) {
        _ = detach(index)
        release(index)
    }

    /// Takes a connection out of its slot, which stays reserved and counted until ``release(_:)``.
    mutating func detach(_ index: Int) -> Slot {
        precondition(metadata[index].isOpen)
        metadata[index].isOpen = false
        return (slots + index).move()
    }

    /// Frees the slot of a detached connection.
    mutating func release(_ index: Int) {
        metadata[index].generation &+= 1
        free.append(UInt32(index))
        count -= 1
    }

    /// Returns the slot number of a connection if it is still open.
    func index(of id: ConnectionID) -> Int? {
        let index = Int(id.slot)
        guard index < metadata.count, metadata[index].isOpen, metadata[index].generation == id.generation
        else {
            return nil
        }
        return index
    }

    /// Returns the ID of the connection in an open slot.
    func id(at index: Int) -> ConnectionID {
        ConnectionID(slot: UInt32(index), generation: metadata[index].generation)
    }

    func isOpen(_ index: Int) -> Bool { index < metadata.count && metadata[index].isOpen }

    /// The number of slots, including free ones.
    var slotCount: Int { metadata.count }

    /// Returns the tick of the slot's current timer wheel entry.
    func scheduled(_ index: Int) -> Int64 { metadata[index].scheduled }
    mutating func setScheduled(_ index: Int, _ tick: Int64) { metadata[index].scheduled = tick }

    /// Accesses an open slot in place.
    subscript(index: Int) -> Slot {
        unsafeAddress {
            precondition(metadata[index].isOpen)
            return UnsafePointer(slots + index)
        }
        unsafeMutableAddress {
            precondition(metadata[index].isOpen)
            return slots + index
        }
    }

    mutating func addSlot() -> Int {
        if metadata.count == capacity {
            let larger = UnsafeMutablePointer<Slot>.allocate(capacity: capacity * 2)
            for index in 0..<capacity where metadata[index].isOpen {
                (larger + index).moveInitialize(from: slots + index, count: 1)
            }
            slots.deallocate()
            slots = larger
            capacity *= 2
        }
        metadata.append(SlotMetadata())
        return metadata.count - 1
    }
}
