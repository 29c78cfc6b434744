import Testing

@testable import Curl
@testable import Storage

@Suite struct S3ResponseTests {
    private static let listing: String = """
        <?xml version="1.0" encoding="UTF-8"?>
        <ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><KeyCount>1</KeyCount><Prefix/>\
        <IsTruncated>false</IsTruncated><!-- a --><Contents><Key>a&amp;lt;&#x2B;&#43;<![CDATA[<&]]></Key>\
        </Contents></ListBucketResult>
        """

    private func check(
        _ expectation: S3Response.Expectation, _ status: Int, _ body: String,
        _ headers: [String: String] = [:]
    ) throws(S3Error) -> S3Response {
        let fields: [(name: String, value: String)] = headers.map { ($0.key, $0.value) }
        return try S3Response(
            CurlResponse(status: status, headers: fields, body: Array(body.utf8)), expecting: expectation)
    }

    private func isRetried(
        _ expectation: S3Response.Expectation, _ status: Int, _ body: String,
        _ headers: [String: String] = [:]
    ) -> Bool {
        do throws(S3Error) { _ = try check(expectation, status, body, headers) } catch {
            return error.isTransient
        }
        return false
    }

    @Test func `XML is unescaped once`() throws {
        let page: S3Document = try check(.listing, 200, Self.listing + "\n").document
        #expect(page.element("Contents")?.value("Key") == "a&lt;++<&")
        #expect(page.value("Prefix") == nil && page.value("Key") == nil)
    }

    @Test func `a listing that is cut at any byte is retried`() {
        for count in 0..<Self.listing.count {
            #expect(isRetried(.listing, 200, String(Self.listing.prefix(count))))
        }
    }

    @Test(arguments: [
        "<a></b>", "<a/><a/>", "<a/>x", "x<a/>", "<a>&x;</a>", "<a>&</a>", "<a b></a>", "<a b=c/>",
        "<a>\0</a>",
        "<!DOCTYPE a><a/>", "<a>&#xd800;</a>", String(repeating: "<a>", count: 100_000),
    ])
    func `ill-formed XML is rejected`(text: String) { #expect(S3Document(parsing: Array(text.utf8)) == nil) }

    @Test(arguments: [
        "<IsTruncated>true</IsTruncated>", "<IsTruncated/>", "<Contents><Size>1</Size></Contents>",
        "<KeyCount>2</KeyCount><Contents><Key>a</Key></Contents>",
        "<MaxKeys>1</MaxKeys><Contents><Key>a</Key></Contents>",
    ])
    func `a well-formed listing that contradicts itself is retried`(content: String) {
        #expect(isRetried(.listing, 200, "<ListBucketResult>\(content)</ListBucketResult>"))
    }

    @Test func `a proxy's page is no success`() {
        let headers: [String: String] = ["ETag": "\"0\"", "Content-Length": "7"]
        for expectation: S3Response.Expectation in [
            .listing, .document("A"), .etag, .noContent, .range(0..<9),
        ] {
            #expect(isRetried(expectation, 200, "<html/>", headers))
        }
        #expect(isRetried(.etag, 200, ""))
        #expect(!isRetried(.etag, 200, "", headers))
        #expect(isRetried(.range(0..<9), 200, "", ["Content-Length": "0"]))
    }

    @Test func `only the object's size ends a range`() throws {
        #expect(try check(.range(2..<9), 206, "abc", ["Content-Range": "bytes 2-4/9"]).hasMore)
        #expect(try !check(.range(2..<9), 206, "abc", ["Content-Range": "bytes 2-4/5"]).hasMore)
        #expect(isRetried(.range(2..<9), 206, "ab", ["Content-Range": "bytes 2-4/5"]))
        #expect(isRetried(.range(2..<9), 206, "abc", ["Content-Range": "bytes 0-2/3"]))
        #expect(isRetried(.range(2..<9), 206, "", ["Content-Length": "0"]))
        #expect(isRetried(.range(2..<9), 200, "abc", ["ETag": "1"]))
        #expect(isRetried(.range(2..<9), 416, "", ["Content-Range": "bytes */3"]))
        #expect(try check(.range(2..<9), 416, "", ["Content-Range": "bytes */2"]).bytes.isEmpty)
        #expect(try check(.range(2..<9), 200, "abc", ["ETag": "1", "Content-Length": "3"]).bytes == [99])
    }
}
