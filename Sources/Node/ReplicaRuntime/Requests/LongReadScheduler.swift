import NodeServices
import Workers

/// Passes large reads to the read worker, one at a time.
///
/// A rendered response counts against the memory limit only once the event loop has received it. If the read
/// worker could run ahead, responses of many megabytes would pile up unseen while the loop is busy.
struct LongReadScheduler {
    /// The maximum number of reads that wait for the worker.
    static let capacity = 256

    private let worker: WorkQueue<LongRead?>
    private var waiting: [LongRead] = []
    private var isRendering = false

    init(worker: WorkQueue<LongRead?>) { self.worker = worker }

    var isIdle: Bool { !isRendering }

    /// Starts or queues a read. Returns false if too many are waiting.
    mutating func submit(_ read: LongRead) -> Bool {
        guard waiting.count < Self.capacity else { return false }
        if isRendering { waiting.append(read) } else { start(read) }
        return true
    }

    /// Starts the next read after the worker has finished one. Reads whose clients have left are dropped.
    mutating func advance(isWaiting: (RequestHandle) -> Bool) {
        isRendering = false
        waiting.removeAll { !isWaiting($0.handle) }
        if !waiting.isEmpty { start(waiting.removeFirst()) }
    }

    private mutating func start(_ read: LongRead) {
        isRendering = true
        worker.deliver(read)
    }
}
