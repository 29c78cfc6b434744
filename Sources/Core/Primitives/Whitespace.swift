extension StringProtocol {
    /// Returns the text without leading and trailing white space.
    package func trimmingWhitespace() -> String {
        let start = drop(while: \.isWhitespace)
        return String(start.dropLast(start.reversed().prefix(while: \.isWhitespace).count))
    }
}
