/// Parses the files of the time zone database (RFC 8536, version 2 and later).
package enum TZif {
    /// The start of 2020 in Unix seconds. Schedules need no earlier changes.
    private static let earliest: Int64 = 1_577_836_800

    /// Returns nil if the file is malformed, counts leap seconds, or has a yearly rule without a weekday.
    package static func rules(named name: String, from file: [UInt8]) -> TimeZoneRules? {
        guard let legacy = Block(file[...], timeBytes: 4), let block = Block(legacy.rest, timeBytes: 8),
            block.rest.count >= 2, block.rest.first == 10, block.rest.last == 10,
            let yearly = yearlyChanges(String(decoding: block.rest.dropFirst().dropLast(), as: UTF8.self))
        else { return nil }
        var rules = TimeZoneRules()
        (rules.name, rules.initialOffset, rules.yearlyChanges) = (name, block.offsets[0], yearly)
        for (seconds, type) in zip(block.times, block.types) {
            guard type < block.offsets.count, seconds < Int64.max / 1_000 else { return nil }
            if seconds < earliest {
                rules.initialOffset = block.offsets[type]
            } else {
                rules.changes.append(.init(time: seconds * 1_000, offset: block.offsets[type]))
            }
        }
        return rules.isValid ? rules : nil
    }

    /// A header and its data block.
    private struct Block {
        let times: [Int64], types: [Int], offsets: [Int64]
        let rest: ArraySlice<UInt8>

        init?(_ bytes: ArraySlice<UInt8>, timeBytes: Int) {
            func integer(at index: Int, size: Int) -> Int64 {
                let digits = bytes.dropFirst(index).prefix(size)
                return digits.reduce(digits[digits.startIndex] < 128 ? 0 : -1) { $0 << 8 | Int64($1) }
            }
            let headerBytes = 44
            guard bytes.count >= headerBytes, bytes.starts(with: "TZif".utf8) else { return nil }
            let counts = (0..<6).map { Int(integer(at: 20 + 4 * $0, size: 4)) }
            let (leapCount, timeCount, typeCount) = (counts[2], counts[3], counts[4])
            let typesStart = headerBytes + timeCount * timeBytes
            let offsetsStart = typesStart + timeCount
            let unusedBytes = counts[0] + counts[1] + counts[5]
            let end = offsetsStart + 6 * typeCount + unusedBytes
            guard counts.allSatisfy({ $0 >= 0 }), leapCount == 0, typeCount > 0, end <= bytes.count else {
                return nil
            }
            times = (0..<timeCount).map { integer(at: headerBytes + $0 * timeBytes, size: timeBytes) }
            types = bytes.dropFirst(typesStart).prefix(timeCount).map { Int($0) }
            offsets = (0..<typeCount).map { integer(at: offsetsStart + 6 * $0, size: 4) * 1_000 }
            rest = bytes.dropFirst(end)
        }
    }

    /// Parses the footer, a POSIX TZ string such as `CET-1CEST,M3.5.0,M10.5.0/3`.
    private static func yearlyChanges(_ footer: String) -> [TimeZoneRules.YearlyChange]? {
        let parts = footer.split(separator: ",")
        if parts.count <= 1 { return [] }
        guard parts.count == 3 else { return nil }
        // This form means daylight-saving time all year.
        if parts[1] == "0/0", parts[2].hasPrefix("J365/") { return [] }
        // Abbreviations are letters, or any text in angle brackets. POSIX counts offsets westwards.
        let offsets = parts[0].split(separator: ">").flatMap {
            $0.prefix { $0 != "<" }.split(whereSeparator: \.isLetter)
        }
        guard let standard = offsets.first.flatMap(milliseconds),
            let daylight = offsets.count > 1 ? milliseconds(offsets[1]) : standard - 3_600_000,
            let start = yearlyChange(parts[1], from: -standard, to: -daylight),
            let end = yearlyChange(parts[2], from: -daylight, to: -standard)
        else { return nil }
        return [start, end]
    }

    /// Parses `Mmonth.week.weekday[/time]`.
    private static func yearlyChange(_ text: Substring, from old: Int64, to new: Int64)
        -> TimeZoneRules.YearlyChange?
    {
        let parts = text.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
        let date = parts[0].split(separator: ".").compactMap { Int($0) }
        guard text.hasPrefix("M"), date.count == 3, let time = milliseconds(parts.count > 1 ? parts[1] : "2")
        else { return nil }
        return .init(
            month: date[0], week: date[1], weekday: date[2], change: .init(time: time - old, offset: new))
    }

    /// Parses `[-]hours[:minutes[:seconds]]`.
    private static func milliseconds(_ text: Substring) -> Int64? {
        var total: Int64 = 0
        for (part, unit) in zip(text.split(separator: ":"), [3_600_000, 60_000, 1_000] as [Int64]) {
            guard let number = Int16(part) else { return nil }
            total += Int64(number.magnitude) * unit
        }
        return text.hasPrefix("-") ? -total : total
    }
}
