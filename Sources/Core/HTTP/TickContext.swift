public import Primitives

/// The context of one event loop iteration: the current time, and the `Date` and `Server` header lines for
/// responses. The lines are formatted once per second, not once per response.
public struct TickContext: Sendable {
    /// The current monotonic time.
    public private(set) var now: Instant
    /// `Server: …` and `Date: …`, each with its line end.
    private(set) var standardFields: [UInt8]
    private let server: String
    private var second: Int64

    /// Creates a context. `server` is the value of the `Server` header, such as `parley/0.1.0`.
    public init(now: Instant, wallTime: WallTime, server: String) {
        self.now = now
        self.server = String(server.unicodeScalars.filter { (0x20...0x7e).contains($0.value) })
        self.second = wallTime.milliseconds / 1000
        self.standardFields = TickContext.lines(server: self.server, wallTime: wallTime)
    }

    /// Updates the time. This is cheap within the same second.
    public mutating func advance(to now: Instant, wallTime: WallTime) {
        self.now = now
        let second = wallTime.milliseconds / 1000
        guard second != self.second else { return }
        self.second = second
        standardFields = TickContext.lines(server: server, wallTime: wallTime)
    }

    private static func lines(server: String, wallTime: WallTime) -> [UInt8] {
        Array("Server: \(server)\r\nDate: \(wallTime.httpDate)\r\n".utf8)
    }
}
