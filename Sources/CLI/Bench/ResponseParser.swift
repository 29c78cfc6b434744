// Parses just enough HTTP/1.1 to find the end of a response (RFC 9112, section 6), to keep the load generator
// cheap. Not suitable for untrusted servers.

/// An incremental parser for the responses on a persistent connection.
struct ResponseParser {
    /// The result of parsing the bytes received so far.
    enum Progress: Equatable {
        case incomplete
        /// The whole response has been received.
        case complete(status: Int, closes: Bool)
        /// The data is not valid HTTP/1.1, or continues after the response.
        case malformed(String)
    }

    private enum State: Equatable {
        case head
        case body(remaining: Int)
        case chunkSize
        case chunkData(remaining: Int)
        case trailers
        case done
    }

    private static let headLimit = 64 << 10

    private var state = State.head
    /// The part of the head, chunk size line or trailer line received so far.
    private var line: [UInt8] = []
    private(set) var status = 0
    /// Whether the last response came through a node without a replica.
    private(set) var isRelayed: Bool = false
    private var closes = false
    private var head: [UInt8] = []
    /// How many bytes of a body are kept.
    var bodyLimit = 0
    var body: [UInt8] = []

    /// Prepares for the next response.
    mutating func reset() {
        state = .head
        line.removeAll(keepingCapacity: true)
        body.removeAll(keepingCapacity: true)
        closes = false
    }

    /// Returns a header of the last response, by its name in lower case.
    func header(_ name: StaticString) -> String? {
        for field in head.split(separator: 10) {
            if let value = value(of: name, in: field) { return String(decoding: value, as: UTF8.self) }
        }
        return nil
    }

    /// Parses newly received bytes.
    mutating func feed(_ bytes: ArraySlice<UInt8>) -> Progress {
        var rest = bytes
        while !rest.isEmpty {
            let problem: String?
            switch state {
            case .head: problem = feedHead(&rest)
            case .body(let remaining): problem = feedBody(&rest, remaining)
            case .chunkSize: problem = feedChunkSize(&rest)
            case .chunkData(let remaining): problem = feedChunkData(&rest, remaining)
            case .trailers: problem = feedTrailer(&rest)
            case .done: problem = "unexpected bytes after the end of the response"
            }
            if let problem { return .malformed(problem) }
        }
        return state == .done ? .complete(status: status, closes: closes) : .incomplete
    }

    private mutating func feedBody(_ rest: inout ArraySlice<UInt8>, _ remaining: Int) -> String? {
        let count = min(remaining, rest.count)
        body += rest.prefix(min(count, bodyLimit - body.count))
        rest = rest.dropFirst(count)
        state = count == remaining ? .done : .body(remaining: remaining - count)
        return nil
    }

    private mutating func feedChunkData(_ rest: inout ArraySlice<UInt8>, _ remaining: Int) -> String? {
        let count = min(remaining, rest.count)
        body += rest.prefix(min(count, bodyLimit - body.count))
        rest = rest.dropFirst(count)
        state = count == remaining ? .chunkSize : .chunkData(remaining: remaining - count)
        return nil
    }

    private mutating func feedHead(_ rest: inout ArraySlice<UInt8>) -> String? {
        while let end = rest.firstIndex(of: 10) {
            line += rest[...end]
            rest = rest[(end + 1)...]
            let count = line.count
            if count >= 4, line[count - 2] == 13, line[count - 3] == 10, line[count - 4] == 13 {
                return finishHead()
            }
        }
        line += rest
        rest = []
        return line.count > ResponseParser.headLimit ? "the head is too long" : nil
    }

    private mutating func finishHead() -> String? {
        swap(&head, &line)
        line.removeAll(keepingCapacity: true)
        let lines = head.split(separator: 10)
        guard let first = lines.first, first.count >= 12, first.starts(with: "HTTP/1.".utf8),
            let code = decimal(first[(first.startIndex + 9)..<(first.startIndex + 12)])
        else { return "not an HTTP/1.1 response" }
        // A 1xx response is interim; the final one follows.
        guard code >= 200 else { return nil }
        status = code
        isRelayed = false
        closes = first[first.startIndex + 7] == UInt8(ascii: "0")
        var length: Int?
        var isChunked = false
        for field in lines.dropFirst() {
            if let value = self.value(of: "content-length", in: field) {
                guard let number = decimal(value) else { return "the Content-Length is not a number" }
                length = number
            } else if let value = self.value(of: "transfer-encoding", in: field) {
                isChunked = lowercased(value) == Array("chunked".utf8)
            } else if let value = self.value(of: "connection", in: field) {
                closes = lowercased(value) == Array("close".utf8)
            } else if self.value(of: "parley-replicas", in: field) != nil {
                isRelayed = true
            }
        }
        switch (isChunked, length) {
        case (true, _): state = .chunkSize
        case (false, let length?): state = length == 0 ? .done : .body(remaining: length)
        case (false, nil):
            guard status == 204 || status == 304 else {
                return "the response has neither a Content-Length nor chunked encoding"
            }
            state = .done
        }
        return nil
    }

    private mutating func feedChunkSize(_ rest: inout ArraySlice<UInt8>) -> String? {
        guard takeLine(&rest) else { return nil }
        defer { line.removeAll(keepingCapacity: true) }
        // The CRLF after the previous chunk appears here as an empty line.
        let digits = line.prefix { $0 != UInt8(ascii: ";") && $0 != 13 }
        if digits.isEmpty { return nil }
        guard let size = Int(String(decoding: digits, as: UTF8.self), radix: 16), size >= 0 else {
            return "a chunk size is not a number"
        }
        state = size == 0 ? .trailers : .chunkData(remaining: size)
        return nil
    }

    private mutating func feedTrailer(_ rest: inout ArraySlice<UInt8>) -> String? {
        guard takeLine(&rest) else { return nil }
        if line == [13] { state = .done }
        line.removeAll(keepingCapacity: true)
        return nil
    }

    /// Moves bytes into `line` up to a line feed, which is dropped. Returns false if the line is incomplete.
    private mutating func takeLine(_ rest: inout ArraySlice<UInt8>) -> Bool {
        guard let end = rest.firstIndex(of: 10) else {
            line.append(contentsOf: rest)
            rest = []
            return false
        }
        line.append(contentsOf: rest[..<end])
        rest = rest[(end + 1)...]
        return true
    }

    /// Returns the trimmed value of this header line if the header has this name.
    private func value(of name: StaticString, in field: ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        let count = name.utf8CodeUnitCount
        guard field.count > count, field[field.startIndex + count] == UInt8(ascii: ":") else { return nil }
        let matches = name.withUTF8Buffer { letters in
            for index in 0..<count where field[field.startIndex + index] | 0x20 != letters[index] | 0x20 {
                return false
            }
            return true
        }
        guard matches else { return nil }
        var value = field[(field.startIndex + count + 1)...]
        while let first = value.first, first == 32 || first == 9 { value = value.dropFirst() }
        while let last = value.last, last == 32 || last == 9 || last == 13 { value = value.dropLast() }
        return value
    }

    private func lowercased(_ bytes: ArraySlice<UInt8>) -> [UInt8] {
        bytes.map { (65...90).contains($0) ? $0 | 0x20 : $0 }
    }

    private func decimal(_ digits: ArraySlice<UInt8>) -> Int? {
        guard !digits.isEmpty, digits.count <= 15 else { return nil }
        var number = 0
        for digit in digits {
            guard (48...57).contains(digit) else { return nil }
            number = number * 10 + Int(digit - 48)
        }
        return number
    }
}
