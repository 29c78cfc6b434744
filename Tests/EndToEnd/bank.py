"""Participants pay each other by steps through all nodes, while global snapshots count the money.

Usage: bank.py TRANSFERS PROGRESS_FILE URL...
"""

import http.client
import json
import random
import sys
import threading
import time
from pathlib import Path
from urllib.parse import urlsplit

ACCOUNTS = [f"account-{number}" for number in range(20)]
DEPOSIT = 1_000
PAYMENTS_PER_STEP = 5
PATIENCE = 120


class Client:
    """Repeats each request at the next node until one answers it."""

    def __init__(self, urls, seed):
        self.random = random.Random(seed)
        self.connections = [http.client.HTTPConnection(urlsplit(url).netloc, timeout=10) for url in urls]

    def call(self, method, path, body=None, key=None):
        headers = {"Content-Type": "application/json"} if body else {}
        if key:
            headers["Idempotency-Key"] = key
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            connection = self.random.choice(self.connections)
            try:
                connection.request(method, path, body and json.dumps(body), headers)
                response = connection.getresponse()
                text = response.read()
            except (OSError, http.client.HTTPException):
                connection.close()
                continue
            if response.status < 300:
                return json.loads(text)
            assert response.status >= 500 or response.status == 429, (method, path, text)
            time.sleep(0.05)
        raise TimeoutError(path)


class Account:
    def __init__(self, name, urls):
        self.name, self.client = name, Client(urls, name)
        self.balance, self.steps = DEPOSIT, 0
        self.sent, self.received = dict.fromkeys(ACCOUNTS, 0), dict.fromkeys(ACCOUNTS, 0)
        self.client.call("PUT", f"/participants/{name}?ttl=1h")
        self.step(0)

    def step(self, payments):
        """Returns the number of payments that it has received."""
        items = self.client.call("GET", f"/inbox/{self.name}?max=200")["items"]
        for item in items:
            number, amount = map(int, item["body"].split())
            self.received[item["from"]] += 1
            assert number == self.received[item["from"]], f"{self.name} got {item} out of order"
            self.balance += amount
        send = []
        for _ in range(payments):
            payee, amount = self.client.random.choice(ACCOUNTS), self.client.random.randrange(50)
            self.sent[payee] += 1
            self.balance -= amount
            send.append({"to": payee, "body": f"{self.sent[payee]} {amount}"})
        self.steps += 1
        body = {"take": [item["id"] for item in items], "state": self.balance, "send": send}
        body["then"] = [{"incr": {"key": self.name}}]
        result = self.client.call("POST", f"/participants/{self.name}/step", body, f"{self.name}-{self.steps}")
        assert result["results"][0]["incr"]["value"] == str(self.steps), f"a step was repeated: {result}"
        return len(items)

    def pay(self, count):
        for _ in range(count // PAYMENTS_PER_STEP):
            self.step(PAYMENTS_PER_STEP)


def audit(client):
    """Returns the number of payments in transit."""
    snapshot = client.call("POST", "/state/snapshot")
    payments = [int(item["body"].split()[1]) for items in snapshot["channels"].values() for item in items]
    total = sum(snapshot["states"][name]["state"] for name in ACCOUNTS) + sum(payments)
    assert snapshot["complete"]
    assert total == DEPOSIT * len(ACCOUNTS), f"a snapshot has {total}"
    return len(payments)


def main(transfers, progress, urls):
    accounts = [Account(name, urls) for name in ACCOUNTS]
    share = transfers // len(accounts)
    threads = [threading.Thread(target=account.pay, args=(share,), daemon=True) for account in accounts]
    for thread in threads:
        thread.start()
    auditor, in_transit = Client(urls, "auditor"), []
    while any(thread.is_alive() for thread in threads):
        in_transit.append(audit(auditor))
        with progress.open("a") as file:
            print(sum(sum(account.sent.values()) for account in accounts) * 100 // transfers, file=file)
        time.sleep(0.02)
    for account in accounts:
        while account.step(0):
            pass
    assert audit(auditor) == 0
    assert all(payee.received[payer.name] == payer.sent[payee.name] for payer in accounts for payee in accounts)
    received = sum(sum(account.received.values()) for account in accounts)
    print(json.dumps({"transfers": received, "snapshots": len(in_transit), "most_in_transit": max(in_transit)}))


if __name__ == "__main__":
    main(int(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:])
