import ParleyClient
import Primitives

extension ParleyRequest {
    /// Lets a write fail over, under this idempotency key or a random one.
    mutating func makeIdempotent(key: String? = nil) {
        let random: String = (0..<2).map { _ in hexadecimal(UInt64.random(in: 0 ... .max), digits: 16) }
            .joined()
        headers.append(("Idempotency-Key", key ?? random))
        isIdempotent = true
    }
}
