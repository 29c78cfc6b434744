@testable import Store

// Test shorthands for queue commands and outcomes.

extension AnyAction {
    static func configure(_ queue: String, _ settings: QueueSettings) -> AnyAction {
        AnyAction(PutQueue { ($0.queue, $0.settings) = (queue, settings) })
    }

    static func enqueue(_ queue: String, _ message: NewMessage) -> AnyAction {
        AnyAction(Enqueue { ($0.queue, $0.message) = (queue, message) })
    }

    static func receive(
        _ queue: String, maximum: Int, visibility: Int64?, consumer: String
    ) -> AnyAction {
        AnyAction(
            ReceiveMessages {
                ($0.queue, $0.maximum, $0.consumer) = (queue, maximum, consumer)
                $0.visibility = visibility ?? 0
            })
    }

    static func acknowledge(_ queue: String, _ receipt: Receipt) -> AnyAction {
        AnyAction(AcknowledgeMessage { ($0.queue, $0.receipt) = (queue, receipt) })
    }

    static func giveBack(_ queue: String, _ receipt: Receipt, delay: Int64) -> AnyAction {
        AnyAction(RequeueMessage { ($0.queue, $0.receipt, $0.delay) = (queue, receipt, delay) })
    }

    static func extend(_ queue: String, _ receipt: Receipt, visibility: Int64) -> AnyAction {
        AnyAction(ExtendMessage { ($0.queue, $0.receipt, $0.visibility) = (queue, receipt, visibility) })
    }

    static func purge(_ queue: String) -> AnyAction { AnyAction(PurgeQueue { $0.queue = queue }) }
    static func delete(_ queue: String) -> AnyAction { AnyAction(DeleteQueue { $0.queue = queue }) }
}

extension AnyResult {
    static func acknowledged(_ id: MessageID) -> AnyResult { AnyResult(AcknowledgedMessage { $0.id = id }) }
    static func purged(_ count: Int) -> AnyResult { AnyResult(PurgedQueue { $0.count = count }) }
    static func deleted(_ count: Int) -> AnyResult { AnyResult(DeletedQueue { $0.count = count }) }
    static func extended(_ id: MessageID, visibility: Int64) -> AnyResult {
        AnyResult(ExtendedMessage { ($0.id, $0.visibility) = (id, visibility) })
    }
}

extension CoordinationCommand {
    static func queue(_ action: AnyAction) -> CoordinationCommand { .act(action) }
}

extension CoordinationOutcome {
    static func queue(_ result: AnyResult) -> CoordinationOutcome { .done(result) }
}

extension Outcome {
    static func queue(_ result: AnyResult) -> Outcome { .coordinated(.done(result)) }
}

extension QueueSettings {
    init(
        visibility: Int64 = 30_000, maximumAttempts: UInt32 = 0, deadLetter: String? = nil,
        maximumLength: Int = 100_000, retention: Int64 = 0, order: Order = .fifo
    ) {
        self.init()
        (self.visibility, self.maximumAttempts, self.deadLetter) = (visibility, maximumAttempts, deadLetter)
        (self.maximumLength, self.retention, self.order) = (maximumLength, retention, order)
    }
}

extension NewMessage {
    init(
        body: [UInt8], priority: UInt8 = 0, delay: Int64 = 0, timeToLive: Int64 = 0, dedupe: String? = nil
    ) {
        self.init()
        (self.body, self.priority, self.delay) = (body, priority, delay)
        (self.timeToLive, self.dedupe) = (timeToLive, dedupe)
    }
}
