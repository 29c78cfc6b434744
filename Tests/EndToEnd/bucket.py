"""A store with as much of Amazon S3's interface as backups use, in memory.

It verifies each signature and requires Content-MD5, as a bucket with Object Lock does. It lists three keys a
page and ignores the delimiter. Tests steer it without a signature: PUT /_faults and /_credentials take words;
GET /_keys, /_uploads, /_faults and /_object/KEY show its state.

Arguments: port, region, key, secret.
"""

import base64
import contextlib
import hashlib
import hmac
import http.server
import os
import sys
import threading
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape

PORT, REGION = int(sys.argv[1]), sys.argv[2]
credentials = sys.argv[3:]
files, uploads, faults = {}, {}, []
lock = threading.Lock()


def element(name, text):
    return f"<{name}>{escape(text)}</{name}>"


def once(fault):
    """Whether this fault is pending. It then happens one time."""
    if fault not in faults:
        return False
    faults.remove(fault)
    return True


class Store(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def answer(self, status, body="", tag=""):
        body = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        if tag:
            self.send_header("ETag", f'"{tag}"')
        self.end_headers()
        self.wfile.write(body)

    def refuse(self, status, code):
        self.answer(status, f"<Error>{element('Code', code)}<Message>Refused</Message></Error>")

    def is_signed(self, path, query):
        """AWS signature, version 4, with the signature in a header."""
        access, secret, *token = credentials
        parts = self.headers["Authorization"].split(" ", 1)[1].split(",")
        fields = dict(part.strip().split("=", 1) for part in parts)
        names = fields["SignedHeaders"].split(";")
        headers = "".join(f"{name}:{' '.join((self.headers[name] or '').split())}\n" for name in names)
        parameters = "&".join(f"{quote(name, '~')}={quote(query[name], '~')}" for name in sorted(query))
        payload = self.headers["x-amz-content-sha256"]
        request = "\n".join([self.command, path, parameters, headers, ";".join(names), payload])
        time = self.headers["x-amz-date"]
        scope = [time[:8], REGION, "s3", "aws4_request"]
        digest = hashlib.sha256(request.encode()).hexdigest()
        key = ("AWS4" + secret).encode()
        for part in [*scope, "\n".join(["AWS4-HMAC-SHA256", time, "/".join(scope), digest])]:
            key = hmac.new(key, part.encode(), "sha256").digest()
        return (
            fields["Credential"] == "/".join([access, *scope])
            and fields["Signature"] == key.hex()
            and self.headers.get_all("x-amz-security-token", []) == token
        )

    def control(self, name, body):
        if self.command == "PUT":
            {"faults": faults, "credentials": credentials}[name][:] = body.decode().split()
            self.answer(200)
        elif name.startswith("object/"):
            self.answer(200, files[name.removeprefix("object/")])
        else:
            lines = {"keys": files, "faults": faults, "uploads": [key for key, _ in uploads.values()]}[name]
            self.answer(200, "".join(f"{line}\n" for line in sorted(lines)))

    def list_objects(self, query):
        after = query.get("continuation-token", "<&+")
        if not after.startswith("<&+"):
            return self.refuse(400, "InvalidArgument")
        found = sorted(key for key in files if key.startswith(query["prefix"]) and key > after[3:])
        page = "".join(f"<Contents>{element('Key', key)}</Contents>" for key in found[:3])
        page += element("IsTruncated", str(len(found) > 3).lower())
        if len(found) > 3:
            page += element("NextContinuationToken", "<&+" + found[2])
        return self.answer(200, f"<ListBucketResult>{page}</ListBucketResult>")

    def list_uploads(self, query):
        after = (query.get("key-marker", ""), query.get("upload-id-marker", ""))
        found = sorted((key, upload) for upload, (key, _) in uploads.items() if (key, upload) > after)
        page = element("IsTruncated", str(len(found) > 1).lower())
        for key, upload in found[:1]:
            page += element("NextKeyMarker", key) + element("NextUploadIdMarker", upload)
            page += f"<Upload>{element('Key', key)}{element('UploadId', upload)}</Upload>"
        self.answer(200, f"<ListMultipartUploadsResult>{page}</ListMultipartUploadsResult>")

    def put(self, name, query, body):
        digest = hashlib.md5(body).digest()
        if self.headers["Content-MD5"] != base64.b64encode(digest).decode():
            self.refuse(400, "InvalidRequest")
        elif once("slow-down"):
            self.refuse(503, "SlowDown")
        elif once("too-many"):
            self.answer(429)
        elif "partNumber" not in query:
            files[name] = body
            self.answer(200, tag=digest.hex())
        elif "deny-parts" in faults:
            self.refuse(403, "AccessDenied")
        else:
            uploads[query["uploadId"]][1][query["partNumber"]] = (digest.hex(), body)
            self.answer(200, tag=digest.hex())

    def complete(self, name, upload, body):
        parts = list(uploads[upload][1].values())
        if any(f'<ETag>"{tag}"</ETag>' not in body.decode() for tag, _ in parts):
            self.refuse(400, "InvalidPart")
        elif once("error-in-200"):
            self.refuse(200, "InternalError")
        else:
            files[name] = b"".join(data for _, data in parts)
            del uploads[upload]
            if once("lose-response"):
                self.close_connection = True
            else:
                self.answer(200, "<CompleteMultipartUploadResult/>")

    def get_object(self, name):
        if "deny-get" in faults:
            return self.refuse(403, "AccessDenied")
        if once("slow-get"):
            return self.refuse(503, "SlowDown")
        if name not in files or not self.headers["Range"]:
            return self.refuse(404, "NoSuchKey")
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        if first >= len(files[name]):
            return self.refuse(416, "InvalidRange")
        return self.answer(206, files[name][first : last + 1])

    def route(self, path, query, body):
        is_virtual = "virtual-host" in faults or self.headers["Host"].startswith("bucket.")
        bucket, _, name = unquote(f"bucket{path}" if is_virtual else path[1:]).partition("/")
        upload = query.get("uploadId")
        if not self.is_signed(path, query):
            self.refuse(403, "SignatureDoesNotMatch")
        elif bucket != "bucket":
            self.refuse(404, "NoSuchBucket")
        elif self.command == "GET" and name:
            self.get_object(name)
        elif self.command == "GET" and ("deny-list-uploads" if "uploads" in query else "deny-list") in faults:
            self.refuse(403, "AccessDenied")
        elif self.command == "GET":
            (self.list_uploads if "uploads" in query else self.list_objects)(query)
        elif "uploads" in query:
            upload = f"+&{os.urandom(8).hex()}"
            uploads[upload] = (name, {})
            self.answer(200, element("UploadId", upload))
        elif upload and upload not in uploads:
            self.refuse(404, "NoSuchUpload")
        elif self.command == "PUT":
            self.put(name, query, body)
        elif self.command == "POST":
            self.complete(name, upload, body)
        elif "deny-delete" in faults:
            self.refuse(403, "AccessDenied")
        else:
            (uploads if upload else files).pop(upload or name, None)
            self.answer(204)

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urlsplit(self.path)
        with lock:
            if url.path.startswith("/_"):
                self.control(url.path[2:], body)
            else:
                self.route(url.path, dict(parse_qsl(url.query, keep_blank_values=True)), body)

    def handle(self):
        with contextlib.suppress(ConnectionError):  # Tests kill the client.
            super().handle()

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def log_message(self, *_):
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Store).serve_forever()
