import Primitives

extension Coordination {
    /// A resource count for monitoring.
    public struct Total: Sendable {
        /// The metric name, such as `queue_messages`.
        public let name: String
        /// The metric's help text.
        public let help: String
        /// The number of resources.
        public let count: Int
    }

    /// The number of resources of each kind. Takes a few microseconds per thousand resources.
    public var totals: [Total] {
        let kinds: [(name: String, words: String, kind: RowKind)] = [
            ("leases", "Leases.", .lease), ("queues", "Queues.", .queue),
            ("queue_messages", "Messages in queues, including those in flight.", .message),
            (
                "queue_messages_handed_out", "Messages delivered to a consumer and not yet acknowledged.",
                .inFlightMessage
            ),
            ("topics", "Topics.", .topic), ("subscribers", "Subscribers of topics.", .cursor),
            ("retained_messages", "Messages that topics retain.", .sequenceMessage),
            ("barriers", "Barriers.", .barrier), ("schedules", "Schedules.", .schedule),
            ("workers", "Registered workers.", .worker),
            ("services", "Services that have instances.", .service),
            ("jobs", "Jobs, including finished ones.", .job),
            ("groups", "Groups of workers that divide partitions among their members.", .group),
            (
                "participants", "Participants: client processes that registered a name to receive messages.",
                .participant
            ),
            (
                "logged_messages",
                "Messages stored in replicated inboxes and not yet consumed by their recipient.",
                rules.hasInboxes ? .inboxMessage : .loggedMessage
            ),
        ]
        return kinds.map { Total(name: $0.name, help: $0.words, count: count(RowKey($0.kind))) }
    }

    /// Returns the total number of holders and waiters of all locks of one kind.
    public func lockCounts(of kind: LockKind) -> (holders: Int, waiters: Int) {
        (count(.locks(.lockHolder, of: kind)), count(.locks(.lockWaiter, of: kind)))
    }
}
