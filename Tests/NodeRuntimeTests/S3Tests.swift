import Primitives
import Testing

@testable import Storage

@Suite struct S3Tests {
    private func location(_ url: String, _ variables: [String: String] = [:]) throws -> String {
        let location = try S3Location(url) { variables[$0] }
        return "\(location.address.bucketURL) \(location.url(of: "f")) \(location.region)"
    }

    @Test func `an s3 URL resolves to AWS or to the configured endpoint`() throws {
        let host = "https://b.s3.eu-west-1.amazonaws.com"
        #expect(try location("s3://b/p/q", ["AWS_REGION": "eu-west-1"]) == "\(host)/ \(host)/p/q/f eu-west-1")
        #expect(try location("s3://b.c").hasPrefix("https://s3.us-east-1.amazonaws.com/b.c "))
        var variables = ["AWS_ENDPOINT_URL": "http://store:9000/"]
        #expect(
            try location("s3://b/p/", variables) == "http://store:9000/b http://store:9000/b/p/f us-east-1")
        variables["AWS_ENDPOINT_URL_S3"] = "https://proxy/s3"
        #expect(try location("s3://b", variables) == "https://proxy/s3/b https://proxy/s3/b/f us-east-1")
    }

    @Test(arguments: [
        ("https://s3.eu-central-1.amazonaws.com", "/b", "eu-central-1"),
        ("https://b.s3.eu-central-1.amazonaws.com", "/", "eu-central-1"),
        ("https://s3-logs.s3.dualstack.us-gov-west-1.amazonaws.com", "/", "us-gov-west-1"),
        ("https://b.s3-eu-west-1.amazonaws.com", "/", "eu-west-1"),
        ("https://b.s3.amazonaws.com", "/", "us-east-1"), ("http://127.0.0.1:9000", "/b", "us-east-1"),
    ])
    func `the host determines the addressing style and the region`(
        origin: String, bucket: String, region: String
    ) throws {
        #expect(try location("\(origin)/b/p") == "\(origin)\(bucket) \(origin)/b/p/f \(region)")
    }

    @Test(arguments: [
        "gs://b/p", "s3://", "s3:///p", "s3://b:1/p", "https://s3.amazonaws.com", "https://k:s@host/b",
        "https://host/a b", "https://host/b/../c", "https://host/b?x=1",
    ])
    func `unsupported or malformed bucket URLs are rejected`(url: String) {
        #expect(throws: BackupError.self) { try location(url) }
    }

    @Test func `a credentials file may have a BOM, CRLF, comments and extra whitespace`() {
        let text =
            "\u{feff}[default]\r\naws_access_key_id = A\r\n# aws_session_token = no\r\n"
            + "aws_secret_access_key=s/+=\r\n\r\n[ other ]\nAWS_ACCESS_KEY_ID=B\naws_secret_access_key = t \n"
            + "aws_session_token = u==\n[half]\naws_access_key_id=C\naws_secret_access_key=\n"
        func read(_ profile: String) -> S3Credentials? {
            S3Credentials(file: Array(text.utf8), profile: profile)
        }
        #expect(read("default") == S3Credentials(key: "A", secret: "s/+=", token: nil))
        #expect(read("other") == S3Credentials(key: "B", secret: "t", token: "u=="))
        #expect(read("half") == nil && read("absent") == nil)
    }

    @Test func `environment credentials override the file, and half a key pair is an error`() throws {
        var variables = ["AWS_SHARED_CREDENTIALS_FILE": "file", "AWS_PROFILE": "p"]
        #expect(try S3CredentialSource(region: "r") { variables[$0] } == .file(path: "file", profile: "p"))
        variables["AWS_ACCESS_KEY_ID"] = "k"
        #expect(throws: BackupError.self) { try S3CredentialSource(region: "r") { variables[$0] } }
        variables["AWS_SECRET_ACCESS_KEY"] = "s"
        #expect(
            try S3CredentialSource(region: "r") { variables[$0] }
                == .fixed(.init(key: "k", secret: "s", token: nil)))
    }

    @Test func `parts are large enough for any file, and have a size that S3 allows`() {
        #expect(
            S3Bucket.partSize(forFileOf: 0) == 5 << 20 && S3Bucket.partSize(forFileOf: 40 << 30) == 5 << 20)
        for bytes in [45 << 30, 50 << 30, 300 << 30, 5 << 40] {
            let size: Int = S3Bucket.partSize(forFileOf: bytes)
            #expect(size * 10_000 > bytes + bytes / 100 && size <= 5 << 30)
        }
    }

    @Test func `a bucket that delivers no object for long counts as unavailable`() {
        var objects: S3FailedObjects = S3FailedObjects()
        func fail(_ url: String, at second: Int) -> Bool {
            let error: S3Error = S3Error(status: 500, description: "")
            return objects.record(.init(error: error, range: 0..<9, time: .zero + .seconds(second)), of: url)
        }
        #expect(
            [fail("a", at: 0), fail("b", at: 1), fail("c", at: 1), fail("d", at: 1)] == [
                true, true, true, true,
            ])
        #expect([fail("e", at: 30)] == [false])
        objects.recordSuccess(of: "a", range: 0..<1)
        #expect([fail("e", at: 31)] == [true])
        #expect(objects.failure(of: "a", at: .zero + .seconds(31)) != nil)
        #expect(objects.failure(of: "a", at: .zero + .seconds(61)) == nil)
    }

    @Test func `backoff grows, heeds Retry-After, and is bounded`() {
        let waits = (1...7).map { S3Client.backoff(after: $0, retryAfter: nil, random: 0).milliseconds }
        #expect(waits == [250, 500, 1_000, 2_000, 4_000, 5_000, 5_000])
        #expect(S3Client.backoff(after: 1, retryAfter: .seconds(3), random: 9) == .seconds(3))
        #expect(S3Client.backoff(after: 1, retryAfter: .seconds(3_600), random: 9) == .seconds(10))
    }
}
