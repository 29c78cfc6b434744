import HTTP
import Platform
import Primitives

/// The open connections, by slot number. A free slot stores only the generation of its next connection.
struct ConnectionTable: ~Copyable {
    private struct Place {
        var generation: UInt32 = 0
        var isOpen = false
        /// The tick of the slot's current timer wheel entry. It outlives the connection, so that a frequently
        /// reused slot leaves at most one stale entry.
        var scheduled = DeadlineWheel.none
    }

    // Manually allocated, because slots are noncopyable. Exactly the open slots are initialized.
    private var slots: UnsafeMutablePointer<Slot>
    private var capacity = 64
    private var places: [Place] = []
    private var free: [UInt32] = []
    private(set) var count = 0

    init() { slots = .allocate(capacity: capacity) }

    deinit {
        for index in places.indices where places[index].isOpen { (slots + index).deinitialize(count: 1) }
        slots.deallocate()
    }

    /// Stores a connection in a free slot.
    mutating func insert(_ slot: consuming Slot) -> ConnectionID {
        let index = free.popLast().map(Int.init) ?? addPlace()
        (slots + index).initialize(to: slot)
        places[index].isOpen = true
        count += 1
        return ConnectionID(slot: UInt32(index), generation: places[index].generation)
    }

    /// Closes a connection's socket and frees its slot.
    mutating func remove(_ index: Int) {
        precondition(places[index].isOpen)
        (slots + index).deinitialize(count: 1)
        places[index].isOpen = false
        places[index].generation &+= 1
        free.append(UInt32(index))
        count -= 1
    }

    /// Returns the slot number of a connection if it is still open.
    func index(of id: ConnectionID) -> Int? {
        let index = Int(id.slot)
        guard index < places.count, places[index].isOpen, places[index].generation == id.generation else {
            return nil
        }
        return index
    }

    /// Returns the ID of the connection in an open slot.
    func id(at index: Int) -> ConnectionID {
        ConnectionID(slot: UInt32(index), generation: places[index].generation)
    }

    func isOpen(_ index: Int) -> Bool { index < places.count && places[index].isOpen }

    /// The number of slots, including free ones.
    var slotCount: Int { places.count }

    /// Returns the tick of the slot's current timer wheel entry.
    func scheduled(_ index: Int) -> Int64 { places[index].scheduled }
    mutating func setScheduled(_ index: Int, _ tick: Int64) { places[index].scheduled = tick }

    /// Accesses an open slot in place.
    subscript(index: Int) -> Slot {
        unsafeAddress {
            precondition(places[index].isOpen)
            return UnsafePointer(slots + index)
        }
        unsafeMutableAddress {
            precondition(places[index].isOpen)
            return slots + index
        }
    }

    private mutating func addPlace() -> Int {
        if places.count == capacity {
            let larger = UnsafeMutablePointer<Slot>.allocate(capacity: capacity * 2)
            // The table grows only when no slot is free, so all slots are initialized.
            larger.moveInitialize(from: slots, count: capacity)
            slots.deallocate()
            slots = larger
            capacity *= 2
        }
        places.append(Place())
        return places.count - 1
    }
}
