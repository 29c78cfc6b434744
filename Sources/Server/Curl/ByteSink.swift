import CCurl

/// The buffer that libcurl's write callback fills with a response body, up to a size limit. It uses raw
/// memory to avoid reference counting, and is reused between transfers.
struct ByteSink {
    private var memory: UnsafeMutablePointer<UInt8>?
    private var capacity = 0
    private(set) var count = 0
    /// The maximum body size. A larger body aborts the transfer.
    var limit: Int
    private(set) var isOverLimit = false

    init(limit: Int) { self.limit = limit }

    /// Frees the buffer's memory. Must be called exactly once, after the last transfer.
    mutating func free() {
        memory?.deallocate()
        memory = nil
    }

    /// Empties the buffer, and frees its memory if the capacity exceeds `keeping`.
    mutating func clear(keeping: Int = 256 * 1024) {
        count = 0
        isOverLimit = false
        guard capacity > keeping else { return }
        free()
        capacity = 0
    }

    var bytes: UnsafeBufferPointer<UInt8> { UnsafeBufferPointer(start: memory, count: count) }

    /// Appends bytes to the buffer. Returns false if the size limit would be exceeded.
    mutating func append(_ source: UnsafeRawPointer, _ size: Int) -> Bool {
        guard size <= limit - count else {
            isOverLimit = true
            return false
        }
        if count + size > capacity { grow(to: count + size) }
        if let memory { UnsafeMutableRawPointer(memory + count).copyMemory(from: source, byteCount: size) }
        count += size
        return true
    }

    private mutating func grow(to needed: Int) {
        var larger = max(4096, capacity)
        while larger < needed { larger *= 2 }
        let block = UnsafeMutablePointer<UInt8>.allocate(capacity: larger)
        if let memory {
            block.update(from: memory, count: count)
            memory.deallocate()
        }
        memory = block
        capacity = larger
    }
}
