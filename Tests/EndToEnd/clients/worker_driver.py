"""A driver for the task scenarios that runs `parley worker`. See README.md."""

import json
import os
import subprocess
import sys

PARLEY = os.environ["PARLEY_BIN"]
HANDLER = r"""
event() { printf '{"id":%s,"event":{"%s":"%s"}}\n' "$0" "$1" "$PARLEY_TASK_ID" >"/proc/$DRIVER/fd/1"; }
trap 'event cancelled; exit 143' TERM
event started
read -r payload
[[ $payload != *large* ]] || exec head -c 200000 /dev/zero
sleep "${payload//[^0-9]/}e-3" & wait
[[ $payload != *true* ]] && printf 1
"""


def reply(request_id, **result):
    print(json.dumps({"id": request_id, "result": result}) + "\n", end="", flush=True)


workers = {}
for request in map(json.loads, sys.stdin):
    match request["op"]:
        case "work":
            options = ["--kinds", request["kind"], "--name", request["worker"], f"--parallel={request.get('slots', 1)}"]
            command = [PARLEY, "worker", *options, "--", "bash", "-c", HANDLER, str(request["id"])]
            environment = os.environ | {"DRIVER": str(os.getpid())}
            workers[request["id"]] = subprocess.Popen(command, env=environment, stdout=sys.stderr)
        case "add_task":
            task = subprocess.check_output([PARLEY, "task", "add", request["kind"], json.dumps(request["payload"])])
            reply(request["id"], task=json.loads(task)["id"])
        case "stop":
            worker = workers.pop(request["target"])
            worker.terminate()
            worker.wait()
            reply(request["target"])
            reply(request["id"])
