// Parsing of transaction guards (the conditions in `if`) from JSON.

import HTTP
import JSON
import Primitives
import Store

extension TransactionReader {
    /// The property that a guard compares.
    private enum Subject {
        case number(String, Transaction.Comparison, UInt64)
        case value(Transaction.Comparison, [UInt8])
        case exists(Bool)
    }

    /// The lock and lease fields of a guard that is being parsed.
    private struct LockAndLeaseFields {
        var lock: LockID?
        var token: (isWanted: Bool, number: UInt64)?
        var lease: (isWanted: Bool, id: String)?

        var isEmpty: Bool { lock == nil && token == nil && lease == nil }
    }

    private static let guardNames = [
        "key", "key_b64", "prefix", "start", "end", "value", "value_b64", "revision", "create_revision",
        "version", "absent", "exists", "count", "lease", "lock", "election", "semaphore", "token",
    ]

    mutating func condition(_ path: String) throws -> Transaction.Condition {
        var target = Target(path)
        var subject: Subject?
        var fields = LockAndLeaseFields()
        try reader.beginObject()
        while let name = try reader.nextField() {
            if try target.parseMember(name, &reader) || parseLockOrLeaseMember(name, path, &fields) {
                continue
            }
            guard Self.guardNames.contains(name) else {
                throw Problem.unknownMember(name, under: path + ".", among: Self.guardNames)
            }
            guard subject == nil else {
                throw Problem.invalid(path, "compares more than one property; write a guard for each")
            }
            subject = try self.subject(name, "\(path).\(name)")
        }
        if !fields.isEmpty { return try condition(fields, target, subject, path) }
        guard let subject else {
            throw Problem.invalid(
                path, "compares nothing; it needs one of revision, version, value, absent, …")
        }
        if case .number("count", let comparison, let number) = subject {
            return .count(try target.range(limits), comparison, number)
        }
        let key = try target.key(limits)
        switch subject {
        case .exists(let expected): return .version(key: key, expected ? .greater : .equal, 0)
        case .number("revision", let comparison, let number): return .revision(key: key, comparison, number)
        case .number("create_revision", let comparison, let number):
            return .createRevision(key: key, comparison, number)
        case .number(_, let comparison, let number): return .version(key: key, comparison, number)
        case .value(let comparison, let value): return .value(key: key, comparison, value)
        }
    }

    /// Parses a JSON field of a transaction guard that refers to a lock or lease. Returns false if `name` is
    /// not such a field.
    private mutating func parseLockOrLeaseMember(
        _ name: String, _ path: String, _ fields: inout LockAndLeaseFields
    ) throws -> Bool {
        switch name {
        case "lock", "election", "semaphore":
            let text = try reader.string()
            guard Store.Limits.isValidName(text) else {
                throw Problem.invalid(
                    "\(path).\(name)",
                    "must be a name of 1 to \(Store.Limits.nameBytes) bytes without control characters")
            }
            guard fields.lock == nil, let kind = LockKind(name: name) else {
                throw Problem.invalid(
                    path, "names more than one lock, election or semaphore; write a guard for each")
            }
            fields.lock = LockID(kind, text)
        case "token":
            let (comparison, number) = try parseComparison("\(path).token") { try $0.uint64() }
            fields.token = (try Self.isEquality(comparison, "\(path).token"), number)
        case "lease":
            let (comparison, id) = try parseComparison("\(path).lease") { try $0.string() }
            guard id.isEmpty || Store.Limits.isValidLeaseID(id) else {
                throw Problem.invalid(
                    "\(path).lease", "must be a lease id of at most \(Store.Limits.leaseIDBytes) bytes")
            }
            fields.lease = (try Self.isEquality(comparison, "\(path).lease"), id)
        default: return false
        }
        return true
    }

    private func condition(
        _ fields: LockAndLeaseFields, _ target: Target, _ subject: Subject?, _ path: String
    ) throws -> Transaction.Condition {
        switch (fields.lock, fields.token, fields.lease, subject) {
        case (let lock?, let token?, nil, nil) where target.isEmpty:
            return .held(Fence(lock, token: token.number), expected: token.isWanted)
        case (nil, nil, let lease?, .exists(let expected)?) where target.isEmpty:
            guard lease.isWanted, !lease.id.isEmpty else {
                throw Problem.invalid(
                    "\(path).lease", "must be the id of the lease whose existence is checked")
            }
            return .leaseExists(lease.id, expected: expected)
        case (nil, nil, let lease?, nil):
            return .lease(key: try target.key(limits), lease.id, expected: lease.isWanted)
        case (_?, nil, _, _): throw Problem.invalid(path + ".token", "is missing")
        case (nil, _?, _, _):
            throw Problem.invalid(
                path, "has a token but no lock, election or semaphore")
        default: throw Problem.invalid(path, "compares more than one property; write a guard for each")
        }
    }

    private static func isEquality(_ comparison: Transaction.Comparison, _ path: String) throws -> Bool {
        switch comparison {
        case .equal: return true
        case .notEqual: return false
        case .less, .atMost, .greater, .atLeast:
            throw Problem.invalid(path, "can only be compared with eq or ne")
        }
    }

    /// Parses a lease ID.
    mutating func leaseID(_ path: String) throws -> String {
        let id = try reader.string()
        guard Store.Limits.isValidLeaseID(id) else {
            throw Problem.invalid(path, "must be a lease id of 1 to \(Store.Limits.leaseIDBytes) bytes")
        }
        return id
    }

    private mutating func subject(_ name: String, _ path: String) throws -> Subject {
        switch name {
        case "absent", "exists": return .exists(try reader.bool() == (name == "exists"))
        case "value":
            let (comparison, value) = try parseComparison(path) { try $0.bytes() }
            return .value(comparison, value)
        case "value_b64":
            let (comparison, value) = try parseComparison(path) { try $0.base64() }
            return .value(comparison, value)
        default:
            let (comparison, number) = try parseComparison(path) { try $0.uint64() }
            return .number(name, comparison, number)
        }
    }

    /// Parses a comparison such as `{"gt":…}`, or a bare value, which means equality.
    private mutating func parseComparison<Value>(
        _ path: String, _ read: (inout JSONReader) throws -> Value
    ) throws -> (Transaction.Comparison, Value) {
        guard try reader.peek() == .object else { return (.equal, try read(&reader)) }
        var found: (Transaction.Comparison, Value)?
        try reader.beginObject()
        while let name = try reader.nextField() {
            guard let index = Self.comparators.firstIndex(of: name) else {
                throw Problem.unknownMember(name, under: path + ".", among: Self.comparators)
            }
            guard found == nil else {
                throw Problem.invalid(path, "has more than one comparison; write a guard for each")
            }
            found = (Transaction.Comparison.allCases[index], try read(&reader))
        }
        guard let found else { throw Problem.invalid(path, "is an empty comparison") }
        return found
    }

    /// The JSON names of the comparison operators, in the order of the cases of `Transaction.Comparison`.
    private static let comparators = ["eq", "ne", "lt", "le", "gt", "ge"]
}
