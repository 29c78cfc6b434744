// Answers that take long to make, as lists of many megabytes do, are made on a thread of their own, from the
// state that the question found: the node loop goes on meanwhile.
import API
import Platform
import Primitives
import Store

/// A read that is to be answered away from the node loop.
struct LongRead: Sendable {
    let handle: RequestHandle
    let plan: ReadPlan
    let keyspace: Keyspace
    var context: AnswerContext
    /// Until when the answer may wait for news, and whether that time is up.
    let deadline: Instant
    let isFinal: Bool
}

/// What came of it.
struct LongReadResult: Sendable {
    let handle: RequestHandle
    let plan: ReadPlan
    let answer: ReadAnswer
    let deadline: Instant
}

/// The thread that makes long answers, one after another.
struct ReadLoop: ~Copyable {
    private let api: NativeAPI
    /// Nil ends the thread.
    private let inbox: Mailbox<LongRead?>
    private let reports: Mailbox<NodeInput>

    init(api: NativeAPI, inbox: Mailbox<LongRead?>, reports: Mailbox<NodeInput>) {
        self.api = api
        self.inbox = inbox
        self.reports = reports
    }

    consuming func run() {
        try? CurrentThread.lowerPriority()
        var batch: [LongRead?] = []
        while true {
            inbox.wait(until: .never, into: &batch)
            for place in batch.indices {
                // Given up at once: the store copies what it changes as long as others hold it.
                guard let read = batch[place].take() else { return }
                let answer = api.render(
                    read: read.plan, keyspace: read.keyspace, context: read.context, isFinal: read.isFinal)
                reports.deliver(
                    .read(
                        LongReadResult(
                            handle: read.handle, plan: read.plan, answer: answer,
                            deadline: read.deadline)))
            }
            batch.removeAll(keepingCapacity: true)
        }
    }
}

/// The body of an answer that is sent in parts.
struct LongBody: Sendable {
    enum Source: Sendable {
        /// Lines that are made as the client takes them.
        case lines(RangeLines)
        /// Bytes that are there already, and how many of them were given.
        case bytes([UInt8], given: Int)
    }

    private var source: Source
    /// A part that the connection had no room for.
    private(set) var waiting: [UInt8]?

    init(_ source: Source) { self.source = source }

    /// Bodies with more bytes are sent in parts although they are there already.
    static var least: Int { 4 << 20 }
    /// Bytes of a part.
    static var part: Int { 128 << 10 }

    /// The memory that it holds.
    var byteCount: Int {
        if case .bytes(let bytes, _) = source { bytes.count } else { waiting?.count ?? 0 }
    }

    /// Whether the next part has to be built, and so takes more memory.
    var needsMemory: Bool {
        if case .lines = source { waiting == nil } else { false }
    }

    /// The next part; nil at the end.
    mutating func next() -> [UInt8]? {
        if let waiting = waiting.take() { return waiting }
        switch source {
        case .lines(var lines):
            let part = lines.next()
            source = .lines(lines)
            return part
        case .bytes(let bytes, let given):
            guard given < bytes.count else { return nil }
            let end = min(given + Self.part, bytes.count)
            source = .bytes(bytes, given: end)
            return Array(bytes[given..<end])
        }
    }

    /// Keeps a part until the connection has sent everything before it.
    mutating func putBack(_ part: [UInt8]) { waiting = part }
}
