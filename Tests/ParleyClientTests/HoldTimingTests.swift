import Primitives
import Testing

@testable import ParleyClient

@Suite struct HoldTimingTests {
    @Test(arguments: [1, 3, 15, 600, 86_400], [0, 1, 5, 3_600])
    func `work ends before its grant, whatever the TTL and the grace`(seconds: Int, graceSeconds: Int) {
        let (ttl, grace) = (Instant.TimeAmount.seconds(seconds), Instant.TimeAmount.seconds(graceSeconds))
        let (fitted, extended) = (
            HoldTiming(lifetime: ttl, grace: grace), HoldTiming(outlasting: ttl, grace: grace)
        )
        for timing in [fitted, extended] {
            #expect(timing.validity <= timing.deadline && timing.deadline < timing.lifetime)
            #expect(timing.lifetime <= .seconds(86_400))
        }
        #expect(fitted.lifetime == ttl && fitted.validity * 100 >= ttl * 85)
        #expect(extended.deadline - extended.validity == grace)
        #expect(seconds == 86_400 || extended.validity == ttl)
    }
}
