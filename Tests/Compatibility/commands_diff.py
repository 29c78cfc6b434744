"""commands_diff.py COMMANDS.json.xz PROGRAM

Prints the commands, options and arguments of a release that PROGRAM no longer accepts, one per line.
"""

import json
import lzma
import subprocess
import sys


def commands(command, path=()):
    path += (command["commandName"],)
    yield " ".join(path), command.get("arguments") or []
    for subcommand in command.get("subcommands") or []:
        yield from commands(subcommand, path)


def names(argument):
    return {name["name"] for name in argument.get("names") or []}


def all_names(arguments):
    return {name for argument in arguments for name in names(argument)}


def positional_count(arguments):
    return sum(argument["kind"] == "positional" for argument in arguments)


def required(arguments):
    return {min(names(a), default=a.get("valueName")) for a in arguments if not a["isOptional"]}


def differences(old, new):
    current = dict(commands(new["command"]))
    for path, before in commands(old["command"]):
        if path not in current:
            yield f"'{path}' is gone"
            continue
        after = current[path]
        for name in sorted(all_names(before) - all_names(after)):
            yield f"'{path}': --{name} is gone"
        if positional_count(after) < positional_count(before):
            yield f"'{path}' takes fewer arguments"
        for name in sorted(required(after) - required(before)):
            yield f"'{path}': {name} is newly required"


if __name__ == "__main__":
    with lzma.open(sys.argv[1]) as file:
        release = json.load(file)
    dump = subprocess.check_output([sys.argv[2], "--experimental-dump-help"])
    for difference in differences(release, json.loads(dump)):
        print(difference)
