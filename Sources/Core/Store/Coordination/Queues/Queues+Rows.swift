import Primitives

// Queue rows and their updates. Each change of a message's state touches a few rows, each in logarithmic
// time.

extension RowKey {
    static func messages(_ queue: Queue) -> RowKey { RowKey(.message, queue.batch) }

    static func message(_ queue: Queue, _ number: UInt64) -> RowKey {
        RowKey(.message, queue.batch).followed(by: number)
    }

    static func body(_ queue: Queue, _ number: UInt64) -> RowKey {
        RowKey(.messageBody, queue.batch).followed(by: number)
    }

    static func ready(_ queue: Queue) -> RowKey { RowKey(.readyMessage, queue.batch) }

    /// Returns a message's key in the ready index. Messages are delivered in the order of these keys.
    static func ready(_ queue: Queue, _ number: UInt64, _ message: QueuedMessage) -> RowKey {
        let rank = queue.settings.order == .priority ? UInt64(UInt8.max - message.priority) : 0
        return ready(queue).followed(by: rank).followed(by: number)
    }

    static func dedupe(_ queue: Queue, _ id: String) -> RowKey {
        RowKey(bytes: RowKey(.messageID, queue.number).bytes + Array(id.utf8))
    }

    /// Returns the prefix of the in-flight messages that a request received.
    static func inFlightMessages(_ request: RequestID) -> RowKey {
        RowKey(.inFlightMessage, request.high).followed(by: request.low)
    }

    static func inFlightMessage(_ request: RequestID, _ batch: UInt64, _ number: UInt64) -> RowKey {
        inFlightMessages(request).followed(by: batch).followed(by: number)
    }

    func followed(by number: UInt64) -> RowKey {
        var key = self
        key.append(number)
        return key
    }
}

extension QueuedMessage {
    func received(body: [UInt8], receipt: Receipt?) -> ReceivedMessage {
        var received = ReceivedMessage()
        (received.id, received.receipt, received.body, received.attempt) = (id, receipt, body, attempts)
        (received.enqueuedAt, received.priority, received.source) = (enqueuedAt, priority, source)
        received.traceparent = traceparent
        return received
    }
}

extension Coordination {
    func queue(_ name: String) -> Queue? { value(RowKey(.queue, name)) }

    /// Returns the queue whose message rows are keyed by the storage number `batch`, or nil if that queue was
    /// purged or deleted.
    func queue(ofBatch batch: UInt64) -> Queue? {
        bytes(RowKey(.queueBatch, batch)).flatMap { queue(String(decoding: $0, as: UTF8.self)) }
    }

    mutating func set(_ queue: Queue) { set(RowKey(.queue, queue.name), queue) }

    mutating func createQueue(_ name: String, _ settings: QueueSettings, at time: WallTime) -> Queue {
        var queue = Queue()
        (queue.name, queue.settings, queue.createdAt) = (name, settings, time)
        (queue.number, queue.batch) = (nextNumber(), nextNumber())
        set(queue)
        set(RowKey(.queueBatch, queue.batch), bytes: Array(name.utf8))
        return queue
    }

    func message(_ number: UInt64, in queue: Queue) -> QueuedMessage? { value(.message(queue, number)) }

    /// Returns the in-flight message that a receipt refers to, or nil if the receipt is no longer valid.
    func message(_ receipt: Receipt, in queue: Queue) -> QueuedMessage? {
        guard let message = message(receipt.message, in: queue),
            case .inFlight(let number, _, _, _) = message.state
        else { return nil }
        if isPlanted(.oldReceiptCounts) { return message }
        return number == receipt.number ? message : nil
    }

    // MARK: - Messages

    /// Adds a message to a queue. The caller must then store the updated `queue`.
    mutating func insert(
        _ number: UInt64, _ message: QueuedMessage, body: [UInt8], into queue: inout Queue, delay: Int64
    ) {
        set(.body(queue, number), bytes: body)
        schedule(number, message, in: &queue, delay: delay)
        startTicks(of: &queue)
    }

    /// Makes a message ready for delivery, immediately or after a delay. The message must not currently be
    /// ready, delayed or in flight.
    private mutating func schedule(
        _ number: UInt64, _ message: QueuedMessage, in queue: inout Queue, delay: Int64
    ) {
        var message = message
        if delay > 0 {
            let timer = arm(.queue(.message(batch: queue.batch, number: number)), milliseconds: delay)
            message.state = .delayed(timer: timer)
            queue.delayed += 1
        } else {
            message.state = .ready
            queue.ready += 1
            set(.ready(queue, number, message))
            let changed = Notification.changed(RowKey(.queue, queue.name))
            if notifications.last != changed { notifications.append(changed) }
        }
        set(.message(queue, number), message)
    }

    /// Removes a message from the index, timer and counter of its current state (ready, delayed or in
    /// flight). The message's own row is not updated.
    private mutating func unschedule(_ number: UInt64, _ message: QueuedMessage, in queue: inout Queue) {
        switch message.state {
        case .ready:
            queue.ready -= 1
            if isPlanted(.handsOutTwice) { break }
            remove(.ready(queue, number, message))
        case .delayed(let timer):
            disarm(timer)
            queue.delayed -= 1
        case .inFlight(_, let timer, let request, _):
            disarm(timer)
            untrackDelivery(request, queue.batch, number)
            queue.inFlight -= 1
        }
    }

    /// Removes a message from a queue. The caller must then store the updated `queue`.
    mutating func erase(_ number: UInt64, _ message: QueuedMessage, from queue: inout Queue) {
        unschedule(number, message, in: &queue)
        disarm(message.expiryTimer)
        remove(.message(queue, number))
        remove(.body(queue, number))
        if queue.count == 0 { stopTicks(of: &queue) }
    }

    /// Delivers ready messages to a consumer, and stores the updated queue row.
    mutating func receive(
        from queue: inout Queue, maximum: Int, visibility: Int64?, consumer: String, id: RequestID
    ) -> [ReceivedMessage] {
        var messages: [ReceivedMessage] = []
        var byteCount = 0
        for key in keys(.ready(queue), limit: maximum) {
            let number = key.lastNumber
            guard var message = message(number, in: queue) else {
                preconditionFailure("the ready index refers to a missing message: \(key)")
            }
            let body = bytes(.body(queue, number)) ?? []
            byteCount += body.count
            if !messages.isEmpty, byteCount > Limits.receiveBytes { break }
            unschedule(number, message, in: &queue)
            message.attempts = message.attempts == .max ? .max : message.attempts + 1
            let receipt = Receipt(message: number, number: nextNumber())
            var milliseconds = visibility ?? queue.settings.visibility
            if isPlanted(.halvesVisibility) { milliseconds /= 2 }
            let timer = arm(.queue(.message(batch: queue.batch, number: number)), milliseconds: milliseconds)
            message.state = .inFlight(receipt: receipt.number, timer: timer, request: id, consumer: consumer)
            queue.inFlight += 1
            set(.inFlightMessage(id, queue.batch, number))
            set(.message(queue, number), message)
            messages.append(message.received(body: body, receipt: receipt))
        }
        guard !messages.isEmpty else { return [] }
        trackRequest(id, in: .inFlightMessages(id))
        set(queue)
        return messages
    }

    mutating func extend(
        _ number: UInt64, _ message: inout QueuedMessage, of queue: Queue, visibility: Int64
    ) {
        guard case .inFlight(let receipt, let timer, let request, let consumer) = message.state else {
            return
        }
        disarm(timer)
        let next = arm(.queue(.message(batch: queue.batch, number: number)), milliseconds: visibility)
        message.state = .inFlight(receipt: receipt, timer: next, request: request, consumer: consumer)
        set(.message(queue, number), message)
    }

    /// Requeues an in-flight message. Returns true if the message has used all its delivery attempts. The
    /// caller must then store the updated `queue`.
    mutating func requeue(
        _ number: UInt64, _ message: QueuedMessage, to queue: inout Queue, delay: Int64, at time: WallTime
    ) -> Bool {
        let maximum = queue.settings.maximumAttempts
        if maximum > 0, message.attempts >= maximum {
            deadLetter(number, message, of: &queue, at: time)
            return true
        }
        unschedule(number, message, in: &queue)
        schedule(number, message, in: &queue, delay: delay)
        return false
    }

    /// Moves a message to the dead-letter queue. That queue's length limit is ignored, so the message is not
    /// lost.
    private mutating func deadLetter(
        _ number: UInt64, _ message: QueuedMessage, of queue: inout Queue, at time: WallTime
    ) {
        queue.dead += 1
        let body = bytes(.body(queue, number)) ?? []
        erase(number, message, from: &queue)
        if isPlanted(.buriesNowhere) { return }
        guard let name = queue.settings.deadLetter else {
            queue.dropped += 1
            return
        }
        var deadLetterQueue = self.queue(name) ?? createQueue(name, QueueSettings(), at: time)
        var dead = message
        (dead.attempts, dead.tick, dead.expiryTimer, dead.source) = (0, deadLetterQueue.tick, 0, queue.name)
        insert(nextNumber(), dead, body: body, into: &deadLetterQueue, delay: 0)
        set(deadLetterQueue)
    }

    /// Removes the record that a request has this message in flight.
    private mutating func untrackDelivery(_ request: RequestID, _ batch: UInt64, _ number: UInt64) {
        remove(.inFlightMessage(request, batch, number))
        if first(.inFlightMessages(request)) == nil { untrackRequest(request) }
    }

    /// Requeues the messages of a receive request whose response never reached the client. The delivery does
    /// not count as an attempt.
    mutating func abandonReceive(_ inFlightMessages: RowKey) -> Bool {
        var count = 0
        for key in keys(inFlightMessages) {
            let number = key.lastNumber
            let batch = key.number(endingAt: key.count - 8)
            guard var queue = queue(ofBatch: batch), var message = message(number, in: queue) else {
                continue
            }
            unschedule(number, message, in: &queue)
            message.attempts -= 1
            schedule(number, message, in: &queue, delay: 0)
            set(queue)
            count += 1
        }
        return count > 0
    }

    // MARK: - Dedupe ids

    /// Returns the message that was enqueued with this dedupe id, if the id is still stored.
    func message(withDedupeID id: String, in queue: Queue) -> MessageID? {
        bytes(.dedupe(queue, id)).map { MessageID(RowKey(bytes: $0).lastNumber) }
    }

    /// Stores a dedupe id, and evicts the oldest if there are too many.
    mutating func recordDedupeID(_ dedupe: String, _ id: MessageID, in queue: inout Queue) {
        set(.dedupe(queue, dedupe), bytes: RowKey(.messageID, id.number).bytes)
        set(RowKey(.dedupeOrder, queue.number).followed(by: id.number), bytes: Array(dedupe.utf8))
        queue.idCount += 1
        guard queue.idCount > Limits.dedupeCount, let oldest = first(RowKey(.dedupeOrder, queue.number))
        else { return }
        remove(oldest.key)
        remove(.dedupe(queue, String(decoding: oldest.value, as: UTF8.self)))
        queue.idCount -= 1
    }

    // MARK: - Retention

    private mutating func startTicks(of queue: inout Queue) {
        guard queue.settings.retention > 0, queue.tickTimer == 0 else { return }
        let ticks = Int64(Limits.ticks)
        queue.tickTimer = arm(
            .queue(.tick(batch: queue.batch)), milliseconds: (queue.settings.retention + ticks - 1) / ticks)
    }

    private mutating func stopTicks(of queue: inout Queue) {
        disarm(queue.tickTimer)
        disarm(queue.dropTimer)
        (queue.tickTimer, queue.dropTimer) = (0, 0)
    }

    /// Restarts the retention period of all messages. The caller must then store the updated `queue`.
    mutating func restartRetention(of queue: inout Queue) {
        stopTicks(of: &queue)
        queue.firstTick = queue.tick
        if queue.count > 0 { startTicks(of: &queue) }
    }

    /// Drops the messages that are older than the retention period, and stores the updated queue row. Age is
    /// measured in ticks of a sixteenth of that period, so a message may be kept up to one tick longer.
    private mutating func dropExpired(of queue: inout Queue) {
        let keys = keys(.messages(queue), limit: Limits.sweepCount)
        var count = 0
        for key in keys {
            guard let message = value(key, as: QueuedMessage.self),
                max(message.tick, queue.firstTick) + Limits.ticks < queue.tick
            else { break }
            erase(key.lastNumber, message, from: &queue)
            queue.expired += 1
            count += 1
        }
        if count == Limits.sweepCount, queue.count > 0, queue.dropTimer == 0 {
            queue.dropTimer = arm(.queue(.drop(batch: queue.batch)), milliseconds: 1)
        }
        set(queue)
    }

    // MARK: - Purging and deletion

    /// Removes all messages and stores the updated queue row. Returns the number of messages removed.
    mutating func purge(_ queue: inout Queue) -> Int {
        let count = queue.count
        guard count > 0 else { return 0 }
        discardBatch(of: &queue)
        queue.batch = nextNumber()
        set(RowKey(.queueBatch, queue.batch), bytes: Array(queue.name.utf8))
        set(queue)
        return count
    }

    /// Removes a queue. Returns the number of messages that it had.
    mutating func delete(_ queue: Queue) -> Int {
        var queue = queue
        let count = queue.count
        discardBatch(of: &queue)
        remove(RowKey(.queue, queue.name))
        remove(OwnerLabel.row(.queue, queue.name))
        notifications.append(.changed(RowKey(.queue, queue.name)))
        sweepIDs(ofQueue: queue.number)
        return count
    }

    private mutating func discardBatch(of queue: inout Queue) {
        stopTicks(of: &queue)
        (queue.ready, queue.inFlight, queue.delayed) = (0, 0, 0)
        remove(RowKey(.queueBatch, queue.batch))
        sweep(queue.batch)
    }

    /// Removes some message rows of a purged or deleted queue, and schedules a later command if more remain.
    private mutating func sweep(_ batch: UInt64) {
        var remaining = Limits.sweepCount
        for kind in [RowKind.readyMessage, .messageBody, .message] {
            for key in keys(RowKey(kind, batch), limit: remaining) {
                if kind == .message, let message = value(key, as: QueuedMessage.self) {
                    disarm(message.expiryTimer)
                    switch message.state {
                    case .ready: break
                    case .delayed(let timer): disarm(timer)
                    case .inFlight(_, let timer, let request, _):
                        disarm(timer)
                        untrackDelivery(request, batch, key.lastNumber)
                    }
                }
                remove(key)
                remaining -= 1
            }
        }
        if remaining == 0 { _ = arm(.queue(.sweep(batch: batch)), milliseconds: 1) }
    }

    private mutating func sweepIDs(ofQueue number: UInt64) {
        var remaining = Limits.sweepCount
        for kind in [RowKind.messageID, .dedupeOrder] {
            for key in keys(RowKey(kind, number), limit: remaining) {
                remove(key)
                remaining -= 1
            }
        }
        if remaining == 0 { _ = arm(.queue(.sweepIDs(queue: number)), milliseconds: 1) }
    }

    // MARK: - Timers

    /// Handles an expired timer, which has already been removed.
    mutating func fire(_ timer: QueueTimer, at time: WallTime) {
        switch timer {
        case .message(let batch, let number):
            guard var queue = queue(ofBatch: batch), let message = message(number, in: queue) else { return }
            if case .inFlight = message.state {
                _ = requeue(number, message, to: &queue, delay: 0, at: time)
            } else {
                unschedule(number, message, in: &queue)
                schedule(number, message, in: &queue, delay: 0)
            }
            set(queue)
        case .expire(let batch, let number):
            guard var queue = queue(ofBatch: batch), let message = message(number, in: queue) else { return }
            erase(number, message, from: &queue)
            queue.expired += 1
            set(queue)
        case .tick(let batch):
            guard var queue = queue(ofBatch: batch) else { return }
            (queue.tick, queue.tickTimer) = (queue.tick + 1, 0)
            startTicks(of: &queue)
            dropExpired(of: &queue)
        case .drop(let batch):
            guard var queue = queue(ofBatch: batch) else { return }
            queue.dropTimer = 0
            dropExpired(of: &queue)
        case .sweep(let batch): sweep(batch)
        case .sweepIDs(let queue): sweepIDs(ofQueue: queue)
        }
    }
}
