import Curl
import Primitives
import Testing

@testable import Storage

@Suite struct S3SignerTests {
    @Test func `a query with a plus sign gets the same signature as from botocore`() {
        var request = CurlRequest(
            "GET", "https://store.example:443/bucket?continuation-token=1a%2B%2F%3D&list-type=2&uploads=")
        request.headers = [("Range", "bytes=0-9")]
        S3Signer(credentials: S3Credentials(key: "key", secret: "secret", token: "t+k"), region: "eu-west-1")
            .sign(&request, at: WallTime(milliseconds: 1_700_000_000_123))
        let expected = """
            AWS4-HMAC-SHA256 Credential=key/20231114/eu-west-1/s3/aws4_request, \
            SignedHeaders=host;range;x-amz-content-sha256;x-amz-date;x-amz-security-token, \
            Signature=6edfdd679795e8260710233ac0692e836b8132f0025ea9a998537dfbc2dc39fd
            """
        #expect(request.headers.last?.value == expected)
    }
}
