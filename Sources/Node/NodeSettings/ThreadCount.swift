/// The values of `--threads`.
public enum ThreadCount {
    /// The values that the option accepts.
    public static let range: ClosedRange<Int> = 1...64
    /// Up to this many cores, the messages between threads cost more than they gain.
    private static let fewCores: Int = 2
    /// More threads would wait for the event loop.
    private static let maxDefault: Int = 4

    /// Returns the default for a process that can use this many cores.
    public static func standard(cores: Int) -> Int { cores <= fewCores ? 1 : min(cores, maxDefault) }
}
