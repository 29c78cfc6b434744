"""A driver for the task and credential scenarios that runs the command line. See README.md."""

import json
import os
import subprocess
import sys
import threading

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


def emit(request_id, **fields):
    os.write(1, (json.dumps({"id": request_id} | fields) + "\n").encode())


def reply(request_id, **result):
    emit(request_id, result=result)


def follow(request_id, arguments, event):
    """Runs a command in the background, and reports each line of its output as an event."""
    process = subprocess.Popen([PARLEY, *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    workers[request_id] = process

    def read():
        for line in process.stdout:
            emit(request_id, event=event(line.strip()))
        errors = process.stderr.read()
        if request_id in workers:
            emit(request_id, error="unauthenticated" if "unauthenticated" in errors else "lost", message=errors)

    threading.Thread(target=read, daemon=True).start()


workers = {}
for request in map(json.loads, sys.stdin):
    match request["op"]:
        case "work":
            options = ["--kinds", request["kind"], "--name", request["worker"], f"--parallel={request.get('slots', 1)}"]
            command = [PARLEY, "worker", *options, "--", "bash", "-c", HANDLER, str(request["id"])]
            environment = os.environ | {"DRIVER": str(os.getpid())}
            workers[request["id"]] = subprocess.Popen(command, env=environment, stdout=sys.stderr)
        case "lock":
            command = ["sh", "-c", "echo $PARLEY_FENCING_TOKEN; exec sleep 600"]
            arguments = ["lock", request["name"], f"--ttl={request['ttl_ms']}ms", "--", *command]
            follow(request["id"], arguments, lambda line: {"token": int(line)})
        case "lease":
            follow(request["id"], ["lease", "hold", f"--ttl={request['ttl_ms']}ms"], lambda line: {"lease": line})
        case "watch":
            arguments = ["watch", "--prefix", request["prefix"], f"--from={request['from']}"]
            follow(request["id"], arguments, lambda line: {"key": line.split("\t")[2]})
        case "add_task":
            task = subprocess.check_output([PARLEY, "task", "add", request["kind"], json.dumps(request["payload"])])
            reply(request["id"], task=json.loads(task)["id"])
        case "stop":
            worker = workers.pop(request["target"])
            worker.terminate()
            worker.wait()
            reply(request["target"])
            reply(request["id"])
