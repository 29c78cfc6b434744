import NodeSettings

/// The reason why backups can't be read or restored.
package struct BackupReadError: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Kind: Sendable {
        case notFound
        /// A file is truncated or corrupt, or is missing between others.
        case damaged
        /// A file is no backup or belongs to another store, or several clusters share the location.
        case foreign
        /// A file is encrypted, and no identity matches it.
        case encrypted
        /// The location works, but does not deliver this file: it is archived, forbidden or failing. Unlike
        /// a damaged file, it may be intact.
        case unreadable
        case outsideSpan
        /// The location can't be read at the moment, or denies access.
        case unavailable
        case cancelled
    }

    package let kind: Kind
    package let message: String
    /// Whether the time is after the last file, so that a running cluster may still back it up.
    let isAfterEnd: Bool
    /// Whether two logs have written files of one history.
    var isConflict: Bool = false

    package init(_ kind: Kind, _ message: String, isAfterEnd: Bool = false) {
        self.kind = kind
        self.message = message
        self.isAfterEnd = isAfterEnd
    }

    init(_ error: any Error) {
        self =
            error as? BackupReadError
            ?? BackupReadError(.unavailable, (error as? StartError)?.message ?? "\(error)")
    }

    static func conflict(_ message: String) -> BackupReadError {
        var error: BackupReadError = BackupReadError(.foreign, message)
        error.isConflict = true
        return error
    }

    package var description: String { message }

    /// Whether another file may be readable in place of this one.
    var affectsOneFile: Bool { kind != .unavailable && kind != .cancelled }

    func about(_ store: String) -> BackupReadError {
        BackupReadError(kind, "namespace \(store): \(message)", isAfterEnd: isAfterEnd)
    }
}

func asStartError<Value>(_ body: () throws -> Value) throws(StartError) -> Value {
    do { return try body() } catch { throw error as? StartError ?? .failure("\(error)") }
}
