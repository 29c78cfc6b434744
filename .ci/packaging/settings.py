"""Prints the settings file of the service: settings.head, and then every other option of `parley serve`, commented out.

Reads what `parley --experimental-dump-help` prints.
"""
import json
import pathlib
import re
import sys
import textwrap

# Those of the head; exit-with-stdin would stop the service, which has no standard input.
LEFT_OUT = {"listen", "cluster", "secret-file", "tls-cert", "tls-key", "tls-client-ca", "exit-with-stdin", "version", "help"}
# What the unit sets.
OF_UNIT = {"name": "the output of `hostname`", "data-dir": "/var/lib/parley"}


def variable(name):
    return "PARLEY_" + name.upper().replace("-", "_")


def default(text):
    """The value that an option has by itself, if it is one word that could stand there."""
    found = re.search(r"\(default: (\S+)\)", text)
    return found[1] if found and found[1] not in ("any", "none", "that") else ""


def main():
    print(pathlib.Path(__file__).with_name("settings.head").read_text(), end="")
    commands = json.load(sys.stdin)["command"]["subcommands"]
    serve = next(command for command in commands if command["commandName"] == "serve")
    for option in serve["arguments"]:
        name = option["preferredName"]["name"]
        if name in LEFT_OUT or not option["shouldDisplay"]:
            continue
        text = option["abstract"].replace("may be repeated", "separate multiple values with commas")
        text = re.sub(r"--([a-z-]+)", lambda other: variable(other[1]), text)
        if name in OF_UNIT:
            text += f" (default: {OF_UNIT[name]})"
        if "allValues" in option:
            text += f" (values: {', '.join(option['allValues'])})"
        value = default(text)
        if option["kind"] == "flag":
            text += " (values: true, false)"
            value = "false"
        print()
        print(textwrap.fill(text, 120, initial_indent="# ", subsequent_indent="# ", break_on_hyphens=False))
        print(f"#{variable(name)}={value}")


main()
