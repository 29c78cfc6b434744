"""etcd-clients.py CASE HOST:PORT [CA]: uses streams and tokens as clientv3, jetcd and the Rust client do."""

import queue
import sys
import time
from pathlib import Path

import grpc
from aetcd.rpc import rpc_pb2 as pb
from aetcd.rpc import rpc_pb2_grpc as stubs

TOKEN_SECONDS = 10
if len(sys.argv) > 3:
    channel = grpc.secure_channel(sys.argv[2], grpc.ssl_channel_credentials(Path(sys.argv[3]).read_bytes()))
else:
    channel = grpc.insecure_channel(sys.argv[2])
kv, auth, leases = stubs.KVStub(channel), stubs.AuthStub(channel), stubs.LeaseStub(channel)


def log_in(user, password=None):
    token = auth.Authenticate(pb.AuthenticateRequest(name=user, password=password or f"{user}-secret"), timeout=30).token
    return {"metadata": [("token", token)], "timeout": 90}


def failure(action):
    try:
        action()
    except grpc.RpcError as error:
        return error.code().name, error.details()
    return None


class Stream:
    def __init__(self, method, login):
        self.requests = queue.Queue()
        self.responses = method(iter(self.requests.get, None), **login)

    def ask(self, request):
        self.requests.put(request)
        return next(self.responses)


def health():
    responses = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", timeout=2)
    assert next(responses) == b"\x08\x01"
    assert failure(lambda: next(responses))[0] == "DEADLINE_EXCEEDED"


def single_login():
    login = log_in("root")
    for _ in range(TOKEN_SECONDS + 3):
        kv.Put(pb.PutRequest(key=b"k"), **login)
        time.sleep(1)


def tokens():
    watch, create = stubs.WatchStub(channel).Watch, pb.WatchRequest(create_request={"key": b"app/k"})
    put, invalid = pb.PutRequest(key=b"app/k"), "etcdserver: invalid auth token"
    login, unused = log_in("app"), log_in("root")
    renewal = pb.LeaseKeepAliveRequest(ID=leases.LeaseGrant(pb.LeaseGrantRequest(TTL=600), **login).ID)
    events, renewals = Stream(watch, login), Stream(leases.LeaseKeepAlive, login)
    assert not events.ask(create).canceled
    assert renewals.ask(renewal).TTL == 600
    time.sleep(TOKEN_SECONDS + 3)

    # The Rust client neither logs in again nor reopens a stream.
    kv.Put(put, **login)
    assert next(events.responses).events
    assert renewals.ask(renewal).TTL == 600
    # clientv3 adds watches to its old stream, and logs in again after exactly this error.
    assert not events.ask(create).canceled
    assert failure(lambda: kv.Put(put, **unused)) == ("UNAUTHENTICATED", invalid)

    root = log_in("root")
    auth.UserChangePassword(pb.AuthUserChangePasswordRequest(name="app", password="new"), **root)
    kv.Put(put, **root)
    assert failure(lambda: next(events.responses)) == ("UNAVAILABLE", invalid)
    assert failure(lambda: next(renewals.responses)) == ("UNAVAILABLE", invalid)

    # jetcd resumes with the old token, closes its side of the stream, and must get no status after that.
    resumed = Stream(watch, login | {"timeout": 3})
    response = resumed.ask(create)
    assert response.created and response.canceled and invalid in response.cancel_reason
    resumed.requests.put(None)
    kv.Put(put, **root)
    assert failure(lambda: next(resumed.responses))[0] == "DEADLINE_EXCEEDED"
    assert not Stream(watch, log_in("app", "new")).ask(create).canceled


def sizes():
    def transaction(count):
        puts = [{"request_put": {"key": b"many/%d" % number}} for number in range(count)]
        return kv.Txn(pb.TxnRequest(success=puts), **log_in("root"))

    def put(size):
        return kv.Put(pb.PutRequest(key=b"large", value=bytes(size)), **log_in("root"))

    put(10_000_000)
    assert failure(lambda: put(10 << 20)) == ("INVALID_ARGUMENT", "etcdserver: request is too large")
    assert len(transaction(10_000).responses) == 10_000
    assert failure(lambda: transaction(10_001)) == ("INVALID_ARGUMENT", "etcdserver: too many operations in txn request")


globals()[sys.argv[1]]()
