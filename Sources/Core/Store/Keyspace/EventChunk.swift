import Primitives

/// A copy-on-write chunk of a few hundred consecutive events. A log mutates a chunk only if it holds the only
/// reference.
///
/// Chunking keeps copies of the keyspace cheap: the next write copies only one chunk and the list of chunks.
final class EventChunk: ManagedBuffer<EventChunk.Header, UInt64> {
    struct Header {
        var count: Int = 0
        /// The number of leading events whose superseded records have been released.
        var released: Int = 0
        /// The revision and time of the first event, if the chunk is packed.
        var base: (revision: Revision, time: WallTime)?
    }

    /// An event of a packed chunk: the creation of a key, which needs no links to earlier events.
    @unsafe private struct Creation {
        let record: Unmanaged<Record>
        let revisionOffset, timeOffset: UInt32
    }

    static let capacity: Int = 256
    static var packedEventBytes: Int { unsafe MemoryLayout<Creation>.stride }

    static func make() -> EventChunk { make(Header(), eventBytes: MemoryLayout<Event>.stride) }

    private static func make(_ header: Header, eventBytes: Int) -> EventChunk {
        let words: Int = capacity * eventBytes / MemoryLayout<UInt64>.stride
        return unsafe unsafeDowncast(create(minimumCapacity: words) { _ in header }, to: EventChunk.self)
    }

    deinit { unsafe releaseSuperseded(upTo: state.pointee.count) }

    var isPacked: Bool { unsafe state.pointee.base != nil }

    subscript(index: Int) -> Event {
        @inline(__always) get {
            guard let base = unsafe state.pointee.base else { return unsafe events[index] }
            let creation: Creation = unsafe creations[index]
            return unsafe Event(
                revision: Revision(base.revision.rawValue &+ UInt64(creation.revisionOffset)),
                time: WallTime(milliseconds: base.time.milliseconds &+ Int64(creation.timeOffset)),
                record: creation.record, superseded: nil, previous: 0, jump: 0, jumpOrder: 0, isDelete: false)
        }
    }

    /// Appends an event, and takes ownership of its superseded record.
    func append(_ event: Event) {
        let count: Int = unsafe state.pointee.count
        precondition(count < Self.capacity)
        unsafe (events + count).initialize(to: event)
        unsafe state.pointee.count = count + 1
    }

    func setTime(_ time: WallTime, at index: Int) {
        precondition(!isPacked)
        unsafe events[index].time = time
    }

    /// Returns a copy that is not packed.
    func copy() -> EventChunk {
        let copy: EventChunk = .make()
        let (released, count) = unsafe (state.pointee.released, state.pointee.count)
        for index in 0..<count {
            let event: Event = self[index]
            copy.append(event)
            if let superseded = unsafe event.superseded { unsafe Prefetch.request(superseded.toOpaque()) }
        }
        unsafe copy.state.pointee.released = released
        for index in released..<count { _ = unsafe self[index].superseded?.retain() }
        return copy
    }

    /// Returns a smaller copy of a full chunk whose events only create keys, and nil for any other chunk.
    func packed() -> EventChunk? {
        guard unsafe state.pointee.count == Self.capacity,
            (0..<Self.capacity).allSatisfy({ unsafe self[$0].superseded == nil && !self[$0].isDelete })
        else { return nil }
        let first: Event = self[0]
        let packed: EventChunk = .make(
            Header(count: Self.capacity, base: (first.revision, first.time)),
            eventBytes: Self.packedEventBytes)
        for index in 0..<Self.capacity {
            let event: Event = self[index]
            guard let revision = UInt32(exactly: event.revision.rawValue &- first.revision.rawValue),
                let time = UInt32(exactly: event.time.milliseconds &- first.time.milliseconds)
            else { return nil }
            unsafe (packed.creations + index).initialize(
                to: Creation(record: event.record, revisionOffset: revision, timeOffset: time))
        }
        return packed
    }

    /// Releases the old key versions that are held by the events before index `end`.
    func releaseSuperseded(upTo end: Int) {
        guard !isPacked else { return }
        for index in unsafe state.pointee.released..<end { unsafe events[index].superseded?.release() }
        unsafe state.pointee.released = end
        // Prefetch a record that will be freed soon, because it is probably not in the CPU cache. Fetch all
        // of it: its memory is reused for the next new record, and that write would otherwise stall.
        let ahead: Int = end + Prefetch.distance
        if unsafe ahead < state.pointee.count, let superseded = unsafe events[ahead].superseded {
            unsafe Prefetch.request(superseded.toOpaque(), lines: Prefetch.maxLines)
        }
    }

    /// A pointer to `header`, which spares debug builds the exclusivity checks of a class property.
    private var state: UnsafeMutablePointer<Header> { unsafe withUnsafeMutablePointerToHeader { unsafe $0 } }

    // Safe: a chunk's storage is only ever accessed as one of these two types.
    private var storage: UnsafeMutableRawPointer {
        unsafe withUnsafeMutablePointerToElements { UnsafeMutableRawPointer($0) }
    }
    private var events: UnsafeMutablePointer<Event> { unsafe storage.assumingMemoryBound(to: Event.self) }
    private var creations: UnsafeMutablePointer<Creation> {
        unsafe storage.assumingMemoryBound(to: Creation.self)
    }
}
