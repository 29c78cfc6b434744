import ArgumentParser

/// A seed on the command line: decimal, or hexadecimal after `0x`.
package struct Seed: ExpressibleByArgument {
    package var number: UInt64

    package init?(argument: String) {
        let number =
            argument.hasPrefix("0x") ? UInt64(argument.dropFirst(2), radix: 16) : UInt64(argument)
        guard let number else { return nil }
        self.number = number
    }
}

/// Formats a seed in hexadecimal, such as `0x2a`.
package func hex(_ seed: UInt64) -> String { "0x" + String(seed, radix: 16) }
