// The state of one key, and the parts of operations that concern one key.

/// A revision in the state of a key.
enum RevisionTag: Hashable {
    /// No operation reports revisions of this key.
    case untracked
    /// A known revision.
    case exact(UInt64)
    /// The write `by` created the revision, but no response has reported its number yet. The number is at
    /// least `from`.
    case pending(by: Int32, from: UInt64)
}

/// The state of one key.
struct KeyState: Hashable {
    /// The key's value, or nil if the key is absent, in which case the other fields are meaningless.
    var value: Value?
    var revision = RevisionTag.untracked
    var created = RevisionTag.untracked
    /// The key's version. Stays 0 if no operation reports versions of this key.
    var version: UInt64 = 0

    static let absent = KeyState()
}

/// An observation of an existing key. Nil fields were not reported.
struct KeyObservation: Equatable {
    var value: Value?
    var revision: UInt64?
    var created: UInt64?
    var version: UInt64?
}

/// One operation's request and result for one key.
struct KeyPart {
    enum Action: Hashable {
        case observe
        case put(Value, KeyCondition?)
        case delete(KeyCondition?, mustExist: Bool)
        case increment(Int64)
    }

    enum Result: Equatable {
        /// The write may or may not have happened.
        case unknown
        /// The key was absent.
        case absent
        /// The key existed.
        case present(KeyObservation)
        /// The write took effect and left this state. `existed` is whether the key existed before, or nil if
        /// not reported.
        case done(KeyObservation, existed: Bool?)
        /// The write changed nothing.
        case rejected(KeyRejection)
    }

    /// The key's index in the model.
    var key: Int
    var action: Action
    var result: Result
}

/// A precondition on one key.
enum KeyCondition: Hashable {
    case revision(UInt64)
    case absent
    case exists
    case value(Value)
}

/// The reason that a write of one key was rejected.
enum KeyRejection: Equatable {
    /// A precondition failed. `isReported` is whether the response included the key's current revision; if it
    /// did, a nil `current` means that the key was absent.
    case condition(current: UInt64?, isReported: Bool)
    case notFound
    case notAnInteger
    case overflow
}

extension KeyState {
    /// Replaces the still unknown revision of the write `writer` with the revision that a response reported.
    mutating func resolve(_ writer: Int32, _ reported: UInt64) {
        if case .pending(writer, _) = revision { revision = .exact(reported) }
        if case .pending(writer, _) = created { created = .exact(reported) }
    }
}
