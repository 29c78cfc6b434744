import Primitives

/// Admits one copy of each relayed write, with a sliding window of sequence numbers for each session, as in
/// IPsec's replay protection (RFC 4303, section 3.4.3). It rejects every write that it may have forgotten.
struct DuplicateFilter: Sendable, Equatable {
    static let maxSessions: Int = 1_024
    /// A write may be overtaken by 131,072 later ones of its session.
    static let maxSessionWords: Int = 2_048
    static let maxWords: Int = 32_768

    private struct Session: Sendable, Equatable {
        /// The sequence numbers below 64 times this are rejected.
        var firstWord: UInt64 = 0
        /// A bit for each later number. It stays short unless a write never reaches the log.
        var words: [UInt64] = []
        /// The time in the newest request ID, by the relaying node's clock.
        var newest: Int64
        /// An earlier record of this session may have covered the writes up to this time.
        let forgottenUpTo: Int64

        mutating func insert(_ sequence: UInt64) -> Bool {
            let word: UInt64 = sequence / 64
            guard word >= firstWord else { return false }
            if word - firstWord >= maxSessionWords { slide(to: word + 1 - UInt64(maxSessionWords)) }
            let index: Int = Int(word - firstWord)
            while words.count <= index { words.append(0) }
            let bit: UInt64 = 1 << (sequence % 64)
            guard words[index] & bit == 0 else { return false }
            words[index] |= bit
            if words[0] == .max { slide(to: firstWord + UInt64(words.prefix { $0 == .max }.count)) }
            return true
        }

        mutating func slide(to word: UInt64) {
            words.removeFirst(Int(min(word - firstWord, UInt64(words.count))))
            firstWord = word
        }
    }

    private var sessions: [UInt64: Session] = [:]
    private var wordCount: Int = 0
    /// The newest write of all removed sessions. Only this rule depends on clocks, and only for liveness.
    private var forgottenUpTo: Int64 = -1

    var isEmpty: Bool { sessions.isEmpty }
    var byteCount: Int { sessions.count * 128 + wordCount * 8 }

    /// Returns true for a write that certainly has not been admitted before.
    mutating func admit(_ stamp: WriteStamp, of id: RequestID) -> Bool {
        let time: Int64 = id.time.milliseconds
        guard let index = sessions.index(forKey: stamp.session) else {
            guard time > forgottenUpTo else { return false }
            let session: Session = Session(newest: time, forgottenUpTo: forgottenUpTo)
            if sessions.count == Self.maxSessions, let oldest = oldestSession(where: { _ in true }),
                let removed = sessions.removeValue(forKey: oldest)
            {
                wordCount -= removed.words.count
                forgottenUpTo = max(forgottenUpTo, removed.newest)
            }
            sessions[stamp.session] = session
            return admit(stamp, of: id)
        }
        guard time > sessions.values[index].forgottenUpTo else { return false }
        wordCount -= sessions.values[index].words.count
        let isNew: Bool = sessions.values[index].insert(stamp.sequence)
        wordCount += sessions.values[index].words.count
        if time > sessions.values[index].newest { sessions.values[index].newest = time }
        if wordCount > Self.maxWords { shrinkWindows() }
        return isNew
    }

    /// Halves the longest windows, which affects only the writes that are most overdue.
    private mutating func shrinkWindows() {
        while wordCount > Self.maxWords {
            let longest: Int = sessions.values.reduce(0) { max($0, $1.words.count) }
            guard let key = oldestSession(where: { $0.words.count == longest }), var session = sessions[key]
            else { return }
            session.slide(to: session.firstWord + UInt64(longest / 2))
            // A copy has no spare capacity.
            session.words = session.words.map { $0 }
            sessions[key] = session
            wordCount -= longest / 2
        }
    }

    private func oldestSession(where matches: (Session) -> Bool) -> UInt64? {
        var oldest: (time: Int64, key: UInt64)?
        for (key, session) in sessions where matches(session) {
            if oldest.map({ (session.newest, key) < ($0.time, $0.key) }) ?? true {
                oldest = (session.newest, key)
            }
        }
        return oldest?.key
    }
}

// MARK: - Binary encoding

// Not `fields`: like the other containers of a checkpoint, the filter is read in place.
extension DuplicateFilter {
    /// Writes nothing while the filter is unused, so that earlier releases can read the checkpoint.
    func encode(into writer: inout ByteWriter) {
        guard !isEmpty else { return }
        writer.signed(forgottenUpTo)
        writer.varint(UInt64(sessions.count))
        for (key, session) in sessions.sorted(by: { $0.key < $1.key }) {
            writer.fixed(key)
            writer.signed(session.newest)
            writer.signed(session.forgottenUpTo)
            writer.varint(session.firstWord)
            writer.varint(UInt64(session.words.count))
            for word in session.words { writer.fixed(word) }
        }
    }

    mutating func read(_ reader: inout RawReader) throws(ByteReaderError) {
        guard unsafe !reader.isAtEnd else { return }
        forgottenUpTo = try unsafe reader.signed()
        let count: Int = try unsafe reader.count(upTo: Self.maxSessions)
        for _ in 0..<count {
            let key: UInt64 = try unsafe reader.fixed()
            var session: Session = unsafe Session(
                newest: try reader.signed(), forgottenUpTo: try reader.signed())
            session.firstWord = try unsafe reader.varint()
            for _ in 0..<(try unsafe reader.count(upTo: Self.maxSessionWords)) {
                session.words.append(try unsafe reader.fixed())
            }
            wordCount += session.words.count
            sessions[key] = session
            guard session.firstWord <= WriteStamp.maxSequence / 64 else { throw .malformed }
        }
        guard count > 0, sessions.count == count, wordCount <= Self.maxWords else { throw .malformed }
    }

    func add(to hash: inout WordHash) {
        var writer: ByteWriter = ByteWriter()
        encode(into: &writer)
        if writer.count > 0 { unsafe writer.bytes.withUnsafeBytes { unsafe hash.add($0) } }
    }
}
