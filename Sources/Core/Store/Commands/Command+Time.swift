public import Primitives

extension Command {
    /// Overwrites the time in an encoded command. The leader uses it for commands that a follower encoded. A
    /// payload too short to be a command is left unchanged.
    public static func setTime(_ time: WallTime, in payload: inout [UInt8]) {
        guard payload.count >= 25 else { return }
        var rest = UInt64(bitPattern: time.milliseconds)
        for index in 17..<25 {
            payload[index] = UInt8(truncatingIfNeeded: rest)
            rest >>= 8
        }
    }
}
