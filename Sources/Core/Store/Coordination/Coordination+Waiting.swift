extension CoordinationOutcome {
    /// Whether the request was applied and now waits, for example for a lock. Its final outcome comes later,
    /// as ``Coordination/Notification/settled(_:_:)``.
    public var isWaiting: Bool { result?.isWaiting ?? false }

    /// Whether a resource was created.
    var isCreation: Bool { result?.isNew ?? false }
}

extension Outcome {
    /// Whether the request is still waiting, so that this outcome is not final.
    public var isWaiting: Bool {
        if case .coordinated(let outcome) = self { outcome.isWaiting } else { false }
    }

    /// Whether the request had no effect yet and may be retried with the same idempotency key.
    var isProvisional: Bool {
        isEmptyReceive || isMissingQueue || isOverQuota || isDelayedKey || isRejectedByInbox
    }

    private var isDelayedKey: Bool {
        if case .rejected(.coordination(.lock(.delayedKey))) = self { true } else { false }
    }

    /// Whether a prefix quota, a size limit or a node's capacity was exceeded. A retry may succeed.
    private var isOverQuota: Bool {
        guard case .rejected(.coordination(let rejection)) = self else { return false }
        switch rejection {
        case .access(.overQuota), .access(.overQuotaShare), .namespace(.overLimit), .namespace(.noCapacity):
            return true
        default: return false
        }
    }

    /// Whether a request to receive messages, or to claim tasks or job parts, found none.
    public var isEmptyReceive: Bool {
        if case .coordinated(let outcome) = self { outcome.result?.isEmpty ?? false } else { false }
    }

    /// Whether the queue did not exist. A retry may succeed.
    public var isMissingQueue: Bool {
        if case .rejected(.coordination(.queue(.notFound))) = self { true } else { false }
    }

    /// Whether this is the outcome of a coordination command that was not rejected.
    public var isCoordination: Bool {
        if case .coordinated = self { true } else { false }
    }
}
