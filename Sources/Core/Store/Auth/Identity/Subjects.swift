// A subject is a person or a workload: an issuer and a value of `sub`. It has several users if it was
// renamed, or if bindings take its name from different claims. These rows exist from level 6.

import Primitives

struct Subject {
    let issuer: String
    let name: String

    /// Its cutoff applies to all subjects of the issuer.
    fileprivate var wholeIssuer: Subject { Subject(issuer: issuer, name: "") }

    fileprivate func row(_ kind: RowKind) -> RowKey { RowKey(kind, issuer, name.utf8) }

    /// UTF-8 never contains the separator.
    fileprivate func row(ofUser user: String) -> RowKey {
        RowKey(.subjectUser, issuer, Array(name.utf8) + [0xff] + Array(user.utf8))
    }
}

/// Exists while the subject has a user.
struct SubjectRecord: FieldCodable {
    /// Those of the newest JWT; nil if its last login was before level 6.
    var claims: SubjectClaims?
    /// The `iat` of that JWT.
    var issuedAt: UInt64 = 0
    /// The user of its last login.
    var latestUser: String = ""
    var isSuspended: Bool = false

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&claims)
        try f.hidden(&issuedAt)
        try f.hidden(&latestUser)
        try f.hidden(&isSuspended)
    }
}

extension BoundUser {
    var owner: Subject { Subject(issuer: issuer, name: subject) }
}

extension Keyspace {
    func record(of subject: Subject) -> SubjectRecord? { coordination.value(subject.row(.subject)) }

    mutating func set(_ record: SubjectRecord, of subject: Subject) {
        coordination.set(subject.row(.subject), record)
    }

    func users(of subject: Subject) -> [BoundUser] {
        var names: [String] = []
        coordination.forEach(subject.row(ofUser: "")) { _, value in
            names.append(Coordination.decode(value))
            return true
        }
        return names.compactMap(boundUser)
    }

    mutating func set(_ user: BoundUser) {
        coordination.set(RowKey(.boundUser, user.name), user)
        guard access.identities.issuerOfUser[user.name] == nil else { return }
        access.identities.setIssuer(user.issuer, ofUser: user.name)
        if rules.tracksSubjects { index(user) }
    }

    private mutating func index(_ user: BoundUser) {
        coordination.set(user.owner.row(ofUser: user.name), user.name)
        var record: SubjectRecord = record(of: user.owner) ?? SubjectRecord()
        if record.issuedAt <= user.issuedAt { record.latestUser = user.name }
        if record.claims == nil { record.issuedAt = max(record.issuedAt, user.issuedAt) }
        set(record, of: user.owner)
    }

    mutating func indexSubjects() {
        for user in boundUsers { index(user) }
    }

    /// Separates a user from its subject, which can still log in with any valid JWT.
    mutating func unbind(_ name: String) {
        guard let user = boundUser(name) else { return }
        coordination.remove(RowKey(.boundUser, name))
        access.identities.setIssuer(nil, ofUser: name)
        coordination.remove(user.owner.row(ofUser: name))
        if coordination.count(user.owner.row(ofUser: "")) == 0 {
            coordination.remove(user.owner.row(.subject))
        }
    }

    /// Separates a user from its subject, and refuses the JWTs that the subject has so far.
    mutating func expel(_ name: String) {
        if let subject = boundUser(name)?.owner, var record = record(of: subject) {
            let now: UInt64 = UInt64(clamping: lastTime.milliseconds / 1_000)
            raiseCutoff(of: subject, to: max(now, record.issuedAt) + 1)
            if record.latestUser == name {
                // The person's former names must not outlast its current one.
                record.claims = SubjectClaims()
                set(record, of: subject)
                for user in users(of: subject) where user.name != name {
                    assign(RoleAssignment(revoking: user))
                    revokeTokens(access.tokens.ids(of: user.name))
                }
            }
        }
        unbind(name)
    }

    mutating func removeSubjects(of issuer: String) {
        for kind: RowKind in [.subject, .subjectUser, .subjectCutoff] {
            _ = coordination.removeAll(RowKey(kind, issuer))
        }
    }
}

// MARK: - Cutoffs

extension Limits {
    static let subjectCutoffs: Int = 10_000
}

extension Keyspace {
    /// Returns the lowest `iat` with which the subject can log in.
    func cutoff(of subject: Subject) -> UInt64 {
        max(cutoff(in: subject.row(.subjectCutoff)), cutoff(in: subject.wholeIssuer.row(.subjectCutoff)))
    }

    private func cutoff(in row: RowKey) -> UInt64 { coordination.value(row, as: UInt64.self) ?? 0 }

    mutating func raiseCutoff(of subject: Subject, to issuedAt: UInt64) {
        guard issuedAt > cutoff(of: subject) else { return }
        coordination.set(subject.row(.subjectCutoff), issuedAt)
        if coordination.count(RowKey(.subjectCutoff)) > Limits.subjectCutoffs { mergeOldCutoffs() }
    }

    /// A JWT's lifetime has no limit, so no cutoff can be dropped. The older half pass to their issuers.
    private mutating func mergeOldCutoffs() {
        var all: [(row: RowKey, issuedAt: UInt64)] = []
        coordination.forEach(RowKey(.subjectCutoff)) { row, value in
            all.append((row, Coordination.decode(value)))
            return true
        }
        for (row, issuedAt) in all.sorted(by: { $0.issuedAt < $1.issuedAt }).prefix(all.count / 2) {
            let issuer: String = String(decoding: row.bytes.dropFirst().prefix { $0 != 0 }, as: UTF8.self)
            let shared: RowKey = Subject(issuer: issuer, name: "").row(.subjectCutoff)
            let merged: UInt64 = max(issuedAt, cutoff(in: shared))
            coordination.remove(row)
            coordination.set(shared, merged)
        }
    }
}
