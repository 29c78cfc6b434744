extension CoordinationOutcome {
    /// Whether the request was applied and now waits in the state: its end comes later, as
    /// ``Coordination/News/settled(_:_:)``.
    public var isWaiting: Bool { result?.isWaiting ?? false }

    /// Whether something new was made.
    var isCreation: Bool { result?.isNew ?? false }
}

extension Outcome {
    /// Whether it is that of a request that waits in the state, and not its end.
    public var isWaiting: Bool {
        if case .coordinated(let outcome) = self { outcome.isWaiting } else { false }
    }

    /// Whether the request may be tried again under its idempotency key, since it has come to nothing yet.
    var isProvisional: Bool { isEmptyReceive || isMissingQueue || isOverQuota }

    /// Whether there was no room under a prefix. There may be some later.
    private var isOverQuota: Bool {
        if case .refused(.coordination(.access(.overQuota))) = self { true } else { false }
    }

    /// Whether a receiver of messages, or a worker that asked for tasks, found nothing.
    public var isEmptyReceive: Bool {
        if case .coordinated(let outcome) = self { outcome.result?.isEmpty ?? false } else { false }
    }

    /// Whether there was no such queue. There may be one later.
    public var isMissingQueue: Bool {
        if case .refused(.coordination(.queue(.notFound))) = self { true } else { false }
    }

    /// Whether it is that of a command of coordination, which was not refused.
    public var isCoordination: Bool {
        if case .coordinated = self { true } else { false }
    }
}
