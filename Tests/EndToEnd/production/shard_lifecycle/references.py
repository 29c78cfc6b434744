"""What a client got from the old release, and may use at any later time."""

import json
from http import HTTPStatus

from clients import PATH
from fixture.client import StatusError, lines
from fixture.cluster import SHARDED

KEYS = 400
SHARD = f"{SHARDED}.3"


class SavedReferences:
    def __init__(self, admin):
        self._keys = [f"old-{number:03}" for number in range(KEYS)]
        responses = {key: admin.put(f"{PATH}/kv/{key}", key.encode()) for key in self._keys}
        self._tags = {key: each.headers["ETag"] for key, each in responses.items() if each.headers["Parley-Shard"] == SHARD}
        assert len(self._tags) > 1
        self._cursor = admin.get(f"{PATH}/kv?prefix=old-&limit={KEYS // 2}").json()["next"]
        self.position = admin.get(f"{PATH}/kv?count").json()["position"]

    def problems(self, admin):
        page = admin.get(f"{PATH}/kv?prefix=old-&limit={KEYS}&cursor={self._cursor}").json()
        if [item["key"] for item in page["items"]] != self._keys[KEYS // 2 :]:
            yield "the page token does not lead to the second page"
        remaining = []
        for key, tag in self._tags.items():
            response = admin.get(f"/ns/{SHARD}/kv/{key}")
            if (response.body, response.headers["ETag"]) != (key.encode(), tag):
                yield f"{key} has changed in {SHARD}"
            if admin.get(f"{PATH}/kv/{key}").headers["Parley-Shard"] == SHARD:
                remaining.append(key)
        first = next(iter(self._tags.values())).strip('"')
        is_divided = len(remaining) < len(self._tags)
        try:
            stream = admin.stream("GET", f"/ns/{SHARD}/watch?prefix=old-&from={first}&wait=1s")
        except StatusError as error:
            if not is_divided or error.status != HTTPStatus.GONE:
                raise
            return
        watched = [event["key"] for text in lines(stream) for event in json.loads(text).get("events", [])]
        if watched != list(self._tags):
            yield f"a watch of {SHARD} from revision {first} has {watched} instead of {list(self._tags)}"
