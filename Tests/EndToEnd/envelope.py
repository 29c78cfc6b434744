"""envelope.py CLUSTER FROM TO BATCH [MESSAGE]: prints a batch of peer messages. The cluster and the message are in hex."""

import struct
import sys

from forge import crc32c

VERSION = 6
INCARNATION = 0xAA
NO_CLOCK_OR_HISTORY = bytes(19)


def main(cluster: str, sender: str, recipient: str, batch: str, *messages: str) -> None:
    data = b"PRLY" + struct.pack("<HQ", VERSION, int(cluster, 16)) + bytes([1, int(sender), int(recipient)])
    data += struct.pack("<QB", INCARNATION, int(batch)) + NO_CLOCK_OR_HISTORY
    data += bytes([len(messages)]) + bytes.fromhex("".join(messages))
    sys.stdout.buffer.write(data + struct.pack("<I", crc32c(data, 0)))


if __name__ == "__main__":
    main(*sys.argv[1:])
