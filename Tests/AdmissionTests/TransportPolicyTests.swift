import Admission
import Testing

@Suite struct TransportPolicyTests {
    private let policy = TransportPolicy(requiresEncryption: true, requiresCertificate: true)

    @Test func `a missing certificate is a final error only if authentication is known to be off`() {
        let violations = [true, false, nil].map {
            policy.violation(
                isEncrypted: true, hasCertificate: false, isRemote: true, isAuthEnabled: $0)
        }
        #expect(violations == [nil, .noCertificate, .undecided])
        #expect(
            policy.violation(isEncrypted: true, hasCertificate: true, isRemote: true, isAuthEnabled: nil)
                == nil)
    }
}
