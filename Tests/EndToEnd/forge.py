"""forge.py FILE OLD NEW: replaces text in a checkpoint by text of the same length, and recomputes all checksums."""

import pathlib
import struct
import sys

FOOTER = 5


def crc32c(data, crc):
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def mix(value, word):
    value = (value ^ word) * 0x9E3779B97F4A7C15 % 2**64
    return value ^ value >> 29


def main(path, old, new):
    data = path.read_bytes()
    if len(old) != len(new) or old not in data:
        sys.exit(f"{path} does not contain {old}, or {new} has another length")
    data = bytearray(data.replace(old, new))
    offset, crc, whole = 8, 0, 0x243F6A8885A308D3
    while offset < len(data):
        length, kind = struct.unpack_from("<II", data, offset)
        end = offset + 12 + length
        if kind == FOOTER:
            struct.pack_into("<Q", data, end - 8, whole)
        crc = crc32c(data[offset : offset + 8] + data[offset + 12 : end], crc)
        struct.pack_into("<I", data, offset + 8, crc)
        whole = mix(mix(whole, kind << 32 | length), crc)
        offset = end
    path.write_bytes(data)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), sys.argv[2].encode(), sys.argv[3].encode())
