extension Operation {
    /// Returns the operation with a `traceparent` on each task and message that it adds.
    package func storing(traceparent: String) -> Operation {
        if case .transaction(let transaction) = self { return .transaction(transaction.storing(traceparent)) }
        switch action {
        case var add as AddTask:
            add.task.traceparent = traceparent
            return .act(add)
        case var add as AddTaskBatch:
            for index in add.batch.items.indices { add.batch.items[index].task.traceparent = traceparent }
            return .act(add)
        case var enqueue as Enqueue:
            enqueue.message.traceparent = traceparent
            return .act(enqueue)
        case var publish as Publish:
            publish.traceparent = traceparent
            return .act(publish)
        case var request as PublishRequest:
            request.message.traceparent = traceparent
            return .act(request)
        default: return self
        }
    }
}

extension Transaction {
    fileprivate func storing(_ traceparent: String) -> Transaction {
        func traced(_ step: Step) -> Step {
            switch step {
            case .enqueue(let queue, var message):
                message.traceparent = traceparent
                return .enqueue(queue: queue, message)
            case .topic(let change):
                guard case .publish(var publish) = change.change else { return step }
                publish.traceparent = traceparent
                return .topic(TopicStep(.publish(publish)))
            case .transaction(let nested): return .transaction(nested.storing(traceparent))
            default: return step
            }
        }
        return Transaction(conditions: conditions, then: then.map(traced), otherwise: otherwise?.map(traced))
    }
}
