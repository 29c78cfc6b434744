import Primitives
import Testing

@testable import Store

@Suite struct ClientSecretTests {
    private static let secret: Redacted = Redacted(Array("secret".utf8))

    private var store: GuardedStore = GuardedStore()

    init() { _ = put { $0.clientSecret = Self.secret } }

    private var stored: Redacted? {
        Access(store.keyspace.coordination)?.identities.issuers["idp"]?.clientSecret
    }

    private mutating func put(_ change: (inout Issuer) -> Void) -> AccessRejection? {
        var action: PutIssuer = PutIssuer()
        action.issuer.name = "idp"
        action.issuer.url = "https://idp.test"
        action.issuer.clientID = "client"
        change(&action.issuer)
        return store.apply(.act(action), by: "root").denial
    }

    @Test mutating func `a secret stays only with its URL and client`() {
        let denials: [AccessRejection?] = [
            put { $0.scopes = ["email"] }, put { $0.url = "https://other.test" },
            put { $0.clientID = "other" },
        ]
        let needed: AccessRejection = .identity(.clientSecretNeeded, name: "idp")
        #expect(denials == [nil, needed, needed])
        #expect(stored == Self.secret)
        _ = put { $0.clientID = nil }
        _ = put { _ in }
        #expect(stored == nil)
    }

    @Test mutating func `the ETag shows only whether there is a secret`() {
        let setting: Setting = Setting(.issuer, "idp")
        let tag: UInt64? = store.keyspace.tag(of: setting)
        _ = put { $0.clientSecret = Redacted([1]) }
        #expect(stored == Redacted([1]))
        #expect(store.keyspace.tag(of: setting) == tag)
        _ = put { $0.clientSecret = Redacted([]) }
        #expect(stored == nil)
        #expect(store.keyspace.tag(of: setting) != tag)
    }

    @Test func `without the additions of level 6, the encoding is that of level 5`() throws {
        var issuer: Issuer = Issuer()
        issuer.clientID = "c"
        #expect(issuer.encoded == [0, 0, 0, 0, 0, 0, 0, 1, 1, 99, 0])
        var metadata: IssuerMetadata = IssuerMetadata()
        metadata.tokenEndpoint = "t"
        #expect(metadata.encoded == [0, 0, 1, 1, 116])
        metadata.features.userInfoEndpoint = "u"
        let bytes: [UInt8] = metadata.encoded
        var reader: ByteReader = ByteReader(bytes)
        let decoded: IssuerMetadata = try IssuerMetadata(reading: &reader)
        #expect(decoded == metadata)
    }
}
