import JSON
import Primitives
import Store

/// Parses a new job.
struct JobReader {
    private static let names = [
        "parts", "split", "combine", "quorum", "timeout_ms", "backup_after_ms", "max_attempts",
    ]

    private enum Quorum {
        case all, majority
        case number(Int64)
    }

    private var parts: NewJob.Parts?
    private var combination = Combination.none
    private var quorum = Quorum.all
    private var timeout: Int64 = 30_000
    private var backupAfter: Int64?
    private var maximumAttempts: UInt32 = 3

    static func read(_ json: [UInt8]) throws(Problem) -> NewJob {
        var reading = JobReader()
        do {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextField() { try reading.read(name, &reader) }
            try reader.finish()
        } catch { throw Problem(reading: error, in: json) }
        return try reading.job()
    }

    /// Validates the parsed fields and returns the job.
    private func job() throws(Problem) -> NewJob {
        guard let parts else {
            throw Problem.invalid("parts", "is missing: set it to a list of work items, or set split")
        }
        let count = parts.count
        guard count > 0 else { throw Problem.invalid("parts", "must not be empty") }
        guard count <= Store.Limits.jobParts else {
            throw Problem.invalid(
                "parts", "would have \(count) entries, but the limit is \(Store.Limits.jobParts)")
        }
        var job = NewJob(parts)
        switch quorum {
        case .all: break
        case .majority: job.quorum = UInt32(count / 2 + 1)
        case .number(let number):
            guard 1...Int64(count) ~= number else {
                throw Problem.invalid(
                    "quorum", "must be from 1 to the number of parts (\(count)), not \(number)")
            }
            job.quorum = UInt32(number)
        }
        job.combination = combination
        job.timeout = timeout
        job.backupAfter = backupAfter ?? max(1, timeout / 3)
        job.maximumAttempts = maximumAttempts
        return job
    }

    private mutating func read(_ name: String, _ reader: inout JSONReader) throws {
        func number(from minimum: Int64, to maximum: Int64) throws -> Int64 {
            let number = try reader.int64()
            guard minimum...maximum ~= number else {
                throw Problem.invalid(name, "must be from \(minimum) to \(maximum)")
            }
            return number
        }
        switch name {
        case "parts", "split":
            guard parts == nil else {
                throw Problem.invalid(name, "is not allowed here: parts and split are mutually exclusive")
            }
            parts = name == "parts" ? try Self.list(&reader) : try Self.range(&reader)
        case "combine":
            let text = try reader.string()
            guard let found = Combination(name: text) else {
                let names = Combination.allCases.map(\.name).joined(separator: ", ")
                throw Problem.invalid(name, "must be one of \(names), not '\(readable(text.utf8))'")
            }
            combination = found
        case "quorum":
            guard try reader.peek() == .string else { return quorum = .number(try reader.int64()) }
            switch try reader.string() {
            case "all": quorum = .all
            case "majority": quorum = .majority
            default: throw Problem.invalid(name, "must be all, majority or a number of parts")
            }
        case "timeout_ms": timeout = try number(from: 1, to: Store.Limits.queueMilliseconds)
        case "backup_after_ms": backupAfter = try number(from: 1, to: Store.Limits.queueMilliseconds)
        case "max_attempts":
            maximumAttempts = UInt32(try number(from: 1, to: Int64(Store.Limits.taskAttempts)))
        default: throw Problem.unknownMember(name, among: Self.names)
        }
    }

    /// Parses a list of arbitrary JSON values, keeping each as it was sent.
    private static func list(_ reader: inout JSONReader) throws -> NewJob.Parts {
        var (parts, byteCount): ([[UInt8]], Int) = ([], 0)
        try reader.beginArray()
        while try reader.nextElement() {
            let part = try reader.raw()
            byteCount += part.count
            guard parts.count < Store.Limits.jobParts else {
                throw Problem.invalid("parts", "may have at most \(Store.Limits.jobParts) entries")
            }
            guard byteCount <= Store.Limits.jobPayloadBytes else {
                throw Problem(
                    .contentTooLarge,
                    "the parts of a job must total at most \(Store.Limits.jobPayloadBytes) bytes")
            }
            parts.append(part)
        }
        return .list(parts)
    }

    /// Parses a job's `split` object, such as `{"range":[0,1000],"size":100}`.
    private static func range(_ reader: inout JSONReader) throws -> NewJob.Parts {
        var (bounds, size): ([Int64], UInt64) = ([], 1)
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "range":
                try reader.beginArray()
                while bounds.count < 3, try reader.nextElement() { bounds.append(try reader.int64()) }
                guard bounds.count == 2 else { throw Problem.invalid("split.range", "must have two numbers") }
            case "size": size = try reader.uint64()
            default: throw Problem.unknownMember(name, under: "split.", among: ["range", "size"])
            }
        }
        guard bounds.count == 2 else { throw Problem.invalid("split.range", "is missing") }
        guard size > 0 else { throw Problem.invalid("split.size", "must be at least 1") }
        guard let range = SplitRange(from: bounds[0], to: bounds[1], size: size) else {
            throw Problem.invalid(
                "split.range", "is empty: its start, \(bounds[0]), must be less than its end, \(bounds[1])")
        }
        return .range(range)
    }
}
