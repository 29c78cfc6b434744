import Primitives
import Reservations

/// A connection's reservations. They end with it, on whichever thread it is then.
struct SlotMemory {
    /// The connection itself; empty in a reserved slot.
    var session: Reservation = Reservation()
    /// The request that is arriving, or waits for its response.
    var request: Reservation = Reservation()
    /// The input that is not parsed yet: a long head, or pipelined requests.
    var input: Reservation = Reservation()
    /// The output in the process and in the kernel, and the latter once more.
    var output: Reservation = Reservation()
    var socket: Reservation = Reservation()
    /// Set while the client must go on to make use of ``request`` or ``input``.
    var pace: UploadPace?
    /// The bytes that were written since the socket's send queue was measured.
    var unmeasuredBytes: Int = 0
    var nextCheck: Instant = .never
}
