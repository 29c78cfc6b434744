// Keys and values are bytes. The API gives them as text where they are, and else in base64 under another
// name.

/// The bytes of a member that is `name` or `name_b64`; undefined if there is neither.
export function bytesOf(object, name) {
    if (typeof object[name] === "string") return new TextEncoder().encode(object[name]);
    const coded = object[`${name}_b64`];
    return coded === undefined ? undefined : Uint8Array.from(atob(coded), (letter) => letter.charCodeAt(0));
}

/// Such a member as text, or how much of what is no text there is.
export function textOf(object, name) {
    if (object[name] !== undefined || object[`${name}_b64`] === undefined) return object[name];
    return `(${bytesOf(object, name).length} bytes of binary data)`;
}

/// Bytes as they stand in a path: whatever is not a plain letter as %XX, but for slashes, which stay.
export function pathOf(bytes) {
    return [...bytes]
        .map((byte) => {
            const letter = String.fromCharCode(byte);
            return /[\w./~-]/.test(letter) ? letter : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
        })
        .join("");
}

/// The bytes that a path stands for.
export function bytesOfPath(path) {
    const bytes = [];
    for (let place = 0; place < path.length; place++) {
        if (path[place] !== "%") bytes.push(path.charCodeAt(place));
        else bytes.push(Number.parseInt(path.slice(place + 1, (place += 2) + 1), 16));
    }
    return Uint8Array.from(bytes);
}

/// Bytes to read: as text, or with \xNN for those that are none.
export function readable(bytes) {
    try {
        return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    } catch {
        return [...bytes]
            .map((byte) =>
                byte >= 32 && byte < 127
                    ? String.fromCharCode(byte)
                    : `\\x${byte.toString(16).padStart(2, "0")}`,
            )
            .join("");
    }
}

/// Bytes as a table of hexadecimal numbers and letters.
export function dump(bytes) {
    const lines = [];
    for (let start = 0; start < bytes.length; start += 16) {
        const row = [...bytes.slice(start, start + 16)];
        const numbers = row.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
        const letters = row
            .map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : "."))
            .join("");
        lines.push(`${start.toString(16).padStart(4, "0")}  ${numbers.padEnd(47)}  ${letters}`);
    }
    return lines.join("\n");
}
