import Primitives

/// Lifts fencing tokens above those of all earlier stores, which an outside resource may remember. Ids and
/// revisions stay small.
struct TokenSeed: FieldCodable, Equatable {
    /// What is added to a sequence number to get a token.
    var offset: UInt64 = 0
    /// The last sequence number that had no offset.
    var since: UInt64 = 0

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&offset)
        try f.hidden(&since)
    }
}

extension Coordination {
    /// No token is greater than this.
    var lastToken: UInt64 { lastNumber + tokenSeed.offset }

    mutating func nextToken() -> UInt64 { nextNumber() + tokenSeed.offset }

    func mayHaveIssued(token: UInt64) -> Bool {
        token <= tokenSeed.since || token > tokenSeed.since + tokenSeed.offset && token <= lastToken
    }

    /// Makes tokens continue from the clock, unless the clock is implausible or they are ahead of it.
    mutating func seedTokens(at time: WallTime) {
        guard let start = Keyspace.counterValue(at: time.milliseconds), start > lastToken else { return }
        tokenSeed.offset = start - lastNumber
        tokenSeed.since = lastNumber
        let seed: TokenSeed = tokenSeed
        set(RowKey(.tokenSeed), seed)
    }

    mutating func removeTokenSeed() {
        tokenSeed = TokenSeed()
        remove(RowKey(.tokenSeed))
    }
}
