import JSON

extension AsyncParley {
    /// The elements of a listing, a watch or a subscription. Each iteration sends its own requests, and
    /// reads only as fast as it is consumed. Cancellation throws, so a partial listing never looks complete.
    public struct Results<Element: Sendable>: AsyncSequence, Sendable {
        /// Returns the next elements; nil at the end.
        typealias Fetch = () async throws -> [Element]?

        let start: @Sendable () -> Fetch

        /// Returns an iterator, which connects when it is first used.
        public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(fetch: start()) }

        /// One iteration. Releasing it closes its connection.
        public struct AsyncIterator: AsyncIteratorProtocol {
            let fetch: Fetch
            var batch: ArraySlice<Element> = []

            /// Returns the next element; nil at the end.
            public mutating func next() async throws -> Element? {
                try Task.checkCancellation()
                while batch.isEmpty {
                    guard let elements = try await fetch() else { return nil }
                    batch = elements[...]
                }
                return batch.popFirst()
            }
        }
    }

    /// Returns the states of a watched resource, without repetitions. Only lines with a state have `field`.
    func states<State: Equatable>(
        _ request: ParleyRequest, with field: String, _ parse: @escaping @Sendable (Fields) throws -> State
    ) -> Results<State> {
        Results {
            let stream = LineStream(sender, heartbeat: .seconds(10))
            var last: [State] = []
            return {
                guard case .line(let json) = try await stream.next(request), json[field] != nil else {
                    return []
                }
                let current = [try parse(Fields(json: json, endpoint: stream.endpoint))]
                defer { last = current }
                return current == last ? [] : current
            }
        }
    }

    /// Returns the items of all pages of a listing.
    func pages<Item>(_ request: ParleyRequest, _ parse: @escaping @Sendable (Fields) throws -> Item)
        -> Results<Item>
    {
        Results {
            var cursor: String?
            var isComplete = false
            return {
                if isComplete { return nil }
                var request = request
                request.add("cursor", cursor)
                let page = try await sender.send(request).object()
                cursor = page.json.text("next")
                isComplete = cursor == nil
                return try page.objects("items").map(parse)
            }
        }
    }
}
