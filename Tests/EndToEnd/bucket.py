"""A store with as much of Amazon S3's interface as backups use, in memory.

It verifies each signature and requires Content-MD5, as a bucket with Object Lock does. It lists three keys a
page and ignores the delimiter. Tests steer it without a signature: PUT /_faults and /_credentials take words;
GET /_keys, /_uploads, /_faults, /_events, /_requests and /_object/KEY show its state, and DELETE /_object/KEY deletes.
A fault such as archived:PATTERN applies to the keys that match the regular expression.

It is also its own HTTP proxy, with the certificate in TUNNEL_PEM for CONNECT, and STS (/_sts) and a container's
credentials endpoint (/_container). These issue credentials for the token that PUT /_token has set.

Arguments: port, region, key, secret.
"""

import base64
import contextlib
import hashlib
import hmac
import http.server
import json
import os
import re
import select
import socket
import ssl
import sys
import threading
import time
from urllib.parse import parse_qsl, quote, unquote, urlsplit
from xml.sax.saxutils import escape

PORT, REGION = int(sys.argv[1]), sys.argv[2]
credentials = sys.argv[3:]
files, uploads, faults = {}, {}, []
events, identity_token = [], []
requests = []  # Without the further pages of listings, which a real bucket would not need.
issued = {}  # The secret, session token and expiry of temporary credentials, by their key.
lock = threading.Lock()
PAGE = "<html><body>Please log in</body></html>"


def element(name, text):
    return f"<{name}>{escape(text)}</{name}>"


def once(fault):
    """Whether this fault is pending. It then happens one time."""
    if fault not in faults:
        return False
    faults.remove(fault)
    return True


def applies(fault, key):
    return any(re.search(word.partition(":")[2], key) for word in faults if word.startswith(f"{fault}:"))


def pause(seconds):
    """Sleeps while other requests are served."""
    lock.release()
    time.sleep(seconds)
    lock.acquire()


class Store(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    is_counted = False

    def answer(self, status, body="", tag="", span="", is_cut=False, is_slow=False):
        body = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        if tag:
            self.send_header("ETag", f'"{tag}"')
        if span:
            self.send_header("Content-Range", span)
        self.end_headers()
        for _ in range(8 if is_slow else 0):
            self.wfile.write(body[:1])
            body = body[1:]
            pause(1)
        self.wfile.write(body[: len(body) // 2] if is_cut else body)
        self.close_connection |= is_cut

    def refuse(self, status, code):
        self.answer(status, f"<Error>{element('Code', code)}<Message>Refused</Message></Error>")

    def access_key(self):
        return re.search("Credential=([^/]*)", self.headers["Authorization"])[1]

    def is_signed(self, path, query):
        """AWS signature, version 4, with the signature in a header."""
        access, secret, *token = credentials
        if self.access_key() in issued:
            access, secret, token = self.access_key(), issued[self.access_key()][0], issued[self.access_key()][1:2]
        parts = self.headers["Authorization"].split(" ", 1)[1].split(",")
        fields = dict(part.strip().split("=", 1) for part in parts)
        names = fields["SignedHeaders"].split(";")
        headers = "".join(f"{name}:{' '.join((self.headers[name] or '').split())}\n" for name in names)
        parameters = "&".join(f"{quote(name, '~')}={quote(query[name], '~')}" for name in sorted(query))
        payload = self.headers["x-amz-content-sha256"]
        request = "\n".join([self.command, path, parameters, headers, ";".join(names), payload])
        date = self.headers["x-amz-date"]
        scope = [date[:8], REGION, "s3", "aws4_request"]
        digest = hashlib.sha256(request.encode()).hexdigest()
        key = ("AWS4" + secret).encode()
        for part in [*scope, "\n".join(["AWS4-HMAC-SHA256", date, "/".join(scope), digest])]:
            key = hmac.new(key, part.encode(), "sha256").digest()
        return (
            fields["Credential"] == "/".join([access, *scope])
            and fields["Signature"] == key.hex()
            and self.headers.get_all("x-amz-security-token", []) == token
        )

    def issue(self, is_sts, body):
        form = dict(parse_qsl(body.decode()))
        token = form.get("WebIdentityToken") if is_sts else self.headers["Authorization"]
        if [token] != identity_token or is_sts and form["Action"] != "AssumeRoleWithWebIdentity":
            problem = {"Code": "InvalidIdentityToken", "Message": f"{token} is unknown"}
            text = "".join(element(*field) for field in problem.items())
            return self.answer(400, f"<ErrorResponse><Error>{text}</Error></ErrorResponse>" if is_sts else json.dumps(problem))
        events.append(f"issued {form['RoleArn']} {form['RoleSessionName']}" if is_sts else "issued")
        key, expiry = f"TEMPORARY{len(issued)}", int(time.time()) + (5 if "short-lived" in faults else 3600)
        issued[key] = [f"role-secret-{len(issued)}", f"role-session/{len(issued)}==", expiry]
        fields = {"AccessKeyId": key, "SecretAccessKey": issued[key][0], "SessionToken" if is_sts else "Token": issued[key][1]}
        fields["Expiration"] = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(expiry))
        text = "".join(element(*field) for field in fields.items())
        for name in ["Credentials", "AssumeRoleWithWebIdentityResult", "AssumeRoleWithWebIdentityResponse"]:
            text = f"<{name}>{text}</{name}>"
        return self.answer(200, text if is_sts else json.dumps(fields))

    def control(self, name, body):
        if name in ("sts", "container"):
            self.issue(name == "sts", body)
        elif self.command == "PUT":
            lists = {"faults": faults, "credentials": credentials, "events": events, "token": identity_token}
            lists[name][:] = body.decode().split()
            self.answer(200)
        elif self.command == "DELETE":
            del files[name.removeprefix("object/")]
            self.answer(200)
        elif name.startswith("object/"):
            self.answer(200, files[name.removeprefix("object/")])
        else:
            keys = [key for key, _ in uploads.values()]
            lines = {"keys": files, "faults": faults, "events": events, "uploads": keys, "requests": requests}[name]
            self.answer(200, "".join(f"{line}\n" for line in sorted(lines)))

    def list_objects(self, query):
        after = query.get("continuation-token", "<&+")
        if not after.startswith("<&+"):
            return self.refuse(400, "InvalidArgument")
        found = sorted(key for key in files if key.startswith(query["prefix"]) and key > after[3:])
        sizes = {key: element("Size", str(len(files[key]))) if applies("sized", key) else "" for key in found}
        page = "".join(f"<Contents>{element('Key', key)}{sizes[key]}</Contents>" for key in found[:3])
        if once("cut-list") or "cut-lists" in faults:
            return self.answer(200, f"<ListBucketResult>{page}")
        if once("page-list"):
            return self.answer(200, PAGE)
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
        elif "page-put" in faults:
            self.answer(200, PAGE, tag="0")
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
        sizes = [len(data) for _, data in parts]
        if len(set(sizes[:-1])) > 1 or sizes[-1] > sizes[0]:  # As Cloudflare R2 does.
            self.refuse(400, "InvalidPart")
        elif any(f'<ETag>"{tag}"</ETag>' not in body.decode() for tag, _ in parts):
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
        if once("stall-get") or applies("silent", name):
            self.close_connection = True
            return pause(600)
        for fault, status, code in [("archived", 403, "InvalidObjectState"), ("denied", 403, "AccessDenied"), ("broken", 500, "InternalError")]:
            if applies(fault, name):
                return self.refuse(status, code)
        if applies("page-404", name) or applies("page-200", name):
            return self.answer(404 if applies("page-404", name) else 200, PAGE, tag="0")
        if name not in files or not self.headers["Range"]:
            return self.refuse(404, "NoSuchKey")
        first, last = map(int, self.headers["Range"].removeprefix("bytes=").split("-"))
        if first >= len(files[name]):
            return self.refuse(416, "InvalidRange")
        data = files[name][first : min(last + 1, first + 100) if applies("short", name) else last + 1]
        span = "" if "no-content-range" in faults else f"bytes {first}-{first + len(data) - 1}/{len(files[name])}"
        events.append(f"read {name}")
        return self.answer(206, data, span=span, is_cut=applies("cut", name), is_slow=once("trickle"))

    def route(self, path, query, body):
        is_virtual = "virtual-host" in faults or self.headers["Host"].startswith("bucket.")
        bucket, _, name = unquote(f"bucket{path}" if is_virtual else path[1:]).partition("/")
        upload = query.get("uploadId")
        events.append("request" if self.is_counted else "connection")
        self.is_counted = True
        if once("expire"):
            for entry in issued.values():
                entry[2] = 0
        if not self.is_signed(path, query):
            self.refuse(403, "SignatureDoesNotMatch")
        elif self.access_key() in issued and issued[self.access_key()][2] < time.time():
            events.append("expired")
            self.refuse(400, "ExpiredToken")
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
            self.answer(200, f"<InitiateMultipartUploadResult>{element('UploadId', upload)}</InitiateMultipartUploadResult>")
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

    def read_slowly(self, length):
        """Takes 17 s for 5 MiB, most of which wait in the client's socket buffer."""
        self.request.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 17)
        body = b""
        while part := self.rfile.read(min(1 << 16, length - len(body))):
            body += part
            time.sleep(0.21)
        is_closed = select.select([self.request], [], [], 0)[0]
        events.append("slow upload abandoned" if is_closed else "slow upload answered")
        return body

    def serve(self):
        length = int(self.headers.get("Content-Length", 0))
        body = self.read_slowly(length) if length >= 5 << 20 and once("slow-upload") else self.rfile.read(length)
        url = urlsplit(self.path)
        with lock:
            if url.netloc:
                events.append(f"proxied {url.netloc}")
            if url.path.startswith("/_"):
                self.control(url.path[2:], body)
            else:
                if "continuation-token" not in url.query:
                    requests.append(f"{self.command} {unquote(self.path)}")
                self.route(url.path, dict(parse_qsl(url.query, keep_blank_values=True)), body)

    def do_CONNECT(self):
        events.append(f"tunnel {self.path}")
        self.send_response(200)
        self.end_headers()
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(os.environ["TUNNEL_PEM"])
        self.request = context.wrap_socket(self.request, server_side=True)
        self.setup()
        self.close_connection = False

    def handle(self):
        with contextlib.suppress(ConnectionError, ssl.SSLError):  # Tests kill the client.
            super().handle()

    do_GET = do_PUT = do_POST = do_DELETE = serve

    def log_message(self, *_):
        pass


http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Store).serve_forever()
