// Encodes benchmark requests for Parley's API and for etcd's JSON API.

import ArgumentParser
import ParleyClient
import Primitives

enum BenchOperation: String, CaseIterable, ExpressibleByArgument {
    /// Puts of random keys.
    case put
    /// Linearizable reads of random keys.
    case get
    /// Stale reads of random keys.
    case stale
    /// Puts and linearizable reads, in the proportion of `--write-percent`.
    case mixed
    /// Linearizable reads of `--range` keys, starting at a random key.
    case range
}

/// The API that requests are encoded for.
enum BenchDialect {
    case native
    case etcd
}

struct Workload {
    var dialect: BenchDialect
    var keys: Int
    var valueSize: Int
    var rangeSize: Int
    var writePercent: Int
    var prefix: String

    private var generator: SeededRandom
    private let keyTexts: [[UInt8]]
    /// The values to write, already encoded for the API (base64 for etcd).
    private let values: [[UInt8]]
    private let rangeEnd: [UInt8]

    init(
        dialect: BenchDialect, keys: Int, valueSize: Int, rangeSize: Int, writePercent: Int, prefix: String,
        seed: UInt64
    ) {
        self.dialect = dialect
        self.keys = keys
        self.valueSize = valueSize
        self.rangeSize = rangeSize
        self.writePercent = writePercent
        self.prefix = prefix
        var generator = SeededRandom(seed: seed)
        func encode(_ bytes: [UInt8]) -> [UInt8] {
            Array((dialect == .etcd ? Base64.text(bytes) : percentEncoded(bytes)).utf8)
        }
        keyTexts = (0..<keys).map { encode(Self.name(ofKey: $0, prefix: prefix)) }
        // Values are random letters, which compress poorly, so that network or disk compression can't make
        // the results look better.
        let letters = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)
        values = (0..<16).map { _ in
            let value = (0..<valueSize).map { _ in letters[Int(generator.next(below: 64))] }
            return dialect == .etcd ? encode(value) : value
        }
        rangeEnd = encode(Array((prefix + ":").utf8))
        self.generator = generator
    }

    func name(ofKey key: Int) -> [UInt8] { Self.name(ofKey: key, prefix: prefix) }

    private static func name(ofKey key: Int, prefix: String) -> [UInt8] {
        let digits: String = String(key)
        return Array((prefix + String(repeating: "0", count: max(0, 8 - digits.count)) + digits).utf8)
    }

    /// Appends a request of this kind to `bytes`.
    mutating func append(
        _ operation: BenchOperation, target: BenchTarget, routes: BenchRoutes? = nil, to bytes: inout [UInt8]
    ) {
        let key: Int =
            routes?.key(at: target.endpoint, using: &generator) ?? Int(generator.next(below: UInt64(keys)))
        switch operation {
        case .put: appendPut(key, target: target, to: &bytes)
        case .get: appendGet(key, stale: false, target: target, to: &bytes)
        case .stale: appendGet(key, stale: true, target: target, to: &bytes)
        case .range: appendRange(key, target: target, to: &bytes)
        case .mixed:
            if generator.next(below: 100) < UInt64(writePercent) {
                appendPut(key, target: target, to: &bytes)
            } else {
                appendGet(key, stale: false, target: target, to: &bytes)
            }
        }
    }

    /// Appends a put of the key with this number.
    mutating func appendPut(_ key: Int, target: BenchTarget, to bytes: inout [UInt8]) {
        let value = values[Int(generator.next(below: UInt64(values.count)))]
        switch dialect {
        case .native:
            bytes += "PUT ".utf8
            bytes += target.basePath
            bytes += "/kv/".utf8
            bytes += keyTexts[key]
            finish(target, length: value.count, to: &bytes)
            bytes += value
        case .etcd:
            post(
                "/v3/kv/put", target,
                [
                    Array("{\"key\":\"".utf8), keyTexts[key], Array("\",\"value\":\"".utf8), value,
                    Array("\"}".utf8),
                ], to: &bytes)
        }
    }

    private func appendGet(_ key: Int, stale: Bool, target: BenchTarget, to bytes: inout [UInt8]) {
        switch dialect {
        case .native:
            bytes += "GET ".utf8
            bytes += target.basePath
            bytes += "/kv/".utf8
            bytes += keyTexts[key]
            if stale { bytes += "?consistency=stale".utf8 }
            finish(target, length: nil, to: &bytes)
        case .etcd:
            let end = stale ? "\",\"serializable\":true}" : "\"}"
            post(
                "/v3/kv/range", target, [Array("{\"key\":\"".utf8), keyTexts[key], Array(end.utf8)],
                to: &bytes)
        }
    }

    private func appendRange(_ key: Int, target: BenchTarget, to bytes: inout [UInt8]) {
        switch dialect {
        case .native:
            bytes += "GET ".utf8
            bytes += target.basePath
            bytes += "/kv?start=".utf8
            bytes += keyTexts[key]
            bytes += "&limit=\(rangeSize)".utf8
            finish(target, length: nil, to: &bytes)
        case .etcd:
            post(
                "/v3/kv/range", target,
                [
                    Array("{\"key\":\"".utf8), keyTexts[key], Array("\",\"range_end\":\"".utf8), rangeEnd,
                    Array("\",\"limit\":\(rangeSize)}".utf8),
                ], to: &bytes)
        }
    }

    private func post(_ path: String, _ target: BenchTarget, _ body: [[UInt8]], to bytes: inout [UInt8]) {
        bytes += "POST ".utf8
        bytes += path.utf8
        finish(target, length: body.reduce(0) { $0 + $1.count }, to: &bytes)
        for part in body { bytes += part }
    }

    /// Appends the rest of the request head, after the request target.
    private func finish(_ target: BenchTarget, length: Int?, to bytes: inout [UInt8]) {
        bytes += " HTTP/1.1\r\nHost: ".utf8
        bytes += target.host
        if let length {
            bytes += "\r\nContent-Type: ".utf8
            bytes += dialect == .etcd ? "application/json".utf8 : "application/octet-stream".utf8
            bytes += "\r\nContent-Length: \(length)".utf8
        }
        bytes += "\r\n\r\n".utf8
    }
}
