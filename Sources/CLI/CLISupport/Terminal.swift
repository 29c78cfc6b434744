// Unbuffered standard output and error.

import Glibc
import ParleyClient
package import Platform
import Text

package enum Terminal {
    /// Whether the program keeps running after its standard output is closed. Set for checks that report
    /// their result through the exit code.
    // Safe without a lock: the variable is set before any other thread starts.
    nonisolated(unsafe) package static var continuesOnBrokenPipe = false

    /// Keeps files and sockets off the number of a closed standard stream. Using that stream still fails.
    package static func reserveStandardStreams() {
        for descriptor in STDIN_FILENO...STDERR_FILENO where fcntl(descriptor, F_GETFD) < 0 {
            _ = open("/dev/null", descriptor == STDIN_FILENO ? O_WRONLY : O_RDONLY)
        }
    }

    /// Writes all of the text, as ``write(_:to:)-([UInt8],_)`` does.
    package static func write(_ text: String, to descriptor: Int32) {
        write((descriptor == STDERR_FILENO ? withoutSecretKeys(text) : text).rawBytes, to: descriptor)
    }

    /// Errors quote their input, which may be an age key that was given in place of a file name.
    package static func withoutSecretKeys(_ text: String) -> String {
        ["AGE-SECRET-KEY-1", "age-secret-key-1"].reduce(text) { text, prefix in
            let parts: [Substring] = text.split(separator: prefix, omittingEmptySubsequences: false)
            let rest: [Substring] = parts.dropFirst().map { $0.drop { $0.isLetter || $0.isNumber } }
            return (parts.prefix(1) + rest).joined(separator: "[secret key]")
        }
    }

    /// Writes all of the bytes. A failed write to standard output exits the program, so that truncated output
    /// is not mistaken for complete. The exit is silent if the reader has closed the pipe; otherwise an error
    /// is printed.
    package static func write(_ bytes: [UInt8], to descriptor: Int32 = STDOUT_FILENO) {
        do throws(SystemError) {
            try writeAll(bytes, to: descriptor)
        } catch {
            guard descriptor == STDOUT_FILENO else { return }
            StatusLine.clear()
            // Use `_exit`: other threads may still be running, and no output is buffered.
            guard error.code != EPIPE else {
                if continuesOnBrokenPipe { return }
                _exit(ExitStatus.success.rawValue)
            }
            let failure = CommandFailure(unwritten: error)
            write("parley: \(failure.message)\n", to: STDERR_FILENO)
            _exit(failure.code.rawValue)
        }
    }

    /// Writes to standard output without exiting on failure, for callers that must clean up before they exit.
    /// Returns false if the reader has closed the pipe.
    @discardableResult
    package static func tryWrite(_ bytes: [UInt8]) throws(CommandFailure) -> Bool {
        do throws(SystemError) {
            try writeAll(bytes, to: STDOUT_FILENO)
            return true
        } catch {
            guard error.code == EPIPE else { throw CommandFailure(unwritten: error) }
            return false
        }
    }

    /// Writes a status line to standard output, ignoring errors.
    package static func printStatus(_ text: String) {
        try? writeAll((text + "\n").rawBytes, to: STDOUT_FILENO)
    }

    /// Writes all of the bytes, blocking for as long as necessary.
    package static func writeAll(_ bytes: [UInt8], to descriptor: Int32) throws(SystemError) {
        StatusLine.clearBeforeWriting(for: descriptor)
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count >= 0 {
                rest.removeFirst(count)
            } else if errno == EAGAIN {
                // The parent process may have made the descriptor non-blocking.
                var wait = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&wait, 1, -1)
            } else if errno != EINTR {
                throw SystemError(code: errno, call: "write")
            }
        }
    }

    /// Writes a line to standard output.
    package static func line(_ text: String = "") { write(text + "\n", to: STDOUT_FILENO) }

    /// Whether standard output is a terminal.
    package static var isInteractive: Bool { isatty(STDOUT_FILENO) == 1 }

    /// Reads a password from the terminal without echo, or from standard input.
    package static func readSecret(_ prompt: String) throws(CommandFailure) -> Password {
        var settings = termios()
        let isTerminal = tcgetattr(STDIN_FILENO, &settings) == 0
        if isTerminal {
            var quiet = settings
            quiet.c_lflag &= ~tcflag_t(ECHO)
            tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet)
            write(prompt + ": ", to: STDERR_FILENO)
        }
        defer {
            if isTerminal {
                tcsetattr(STDIN_FILENO, TCSAFLUSH, &settings)
                write("\n", to: STDERR_FILENO)
            }
        }
        var line: [UInt8] = []
        var byte: UInt8 = 0
        while line.count < 4_096 {
            let count = try withSystemErrors("cannot read standard input") { () throws(SystemError) in
                try systemCall("read") { read(STDIN_FILENO, &byte, 1) }
            }
            if count == 0 || byte == 10 && !isUTF16(line) { break }
            line.append(byte)
        }
        return try Password(line: isUTF16(line) ? Array(utf8Text(line).prefix { $0 != 10 }) : line)
    }

    /// Reads a descriptor to its end. Returns nil if there are more than `limit` bytes.
    package static func readAll(_ descriptor: Int32, limit: Int) throws(SystemError) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = try systemCall("read") { read(descriptor, &chunk, chunk.count) }
            if count == 0 { return bytes }
            bytes.append(contentsOf: chunk[..<count])
            if bytes.count > limit { return nil }
        }
    }

    /// Formats rows as columns, two spaces apart, each as wide as its widest cell.
    package static func table(_ rows: [[String]]) -> String {
        var widths: [Int] = []
        for row in rows {
            for (column, cell) in row.enumerated() {
                if column == widths.count { widths.append(0) }
                widths[column] = max(widths[column], cell.count)
            }
        }
        var text = ""
        for row in rows {
            var line = ""
            for (column, cell) in row.enumerated() {
                line += cell + String(repeating: " ", count: widths[column] - cell.count + 2)
            }
            while line.last == " " { line.removeLast() }
            text += line + "\n"
        }
        return text
    }

    /// Escapes control characters and invalid UTF-8, so that a value can't inject terminal escape sequences.
    package static func printable(_ bytes: [UInt8]) -> String {
        guard let text = String(validating: bytes, as: UTF8.self), text.isValidUTF8 else {
            return bytes.map { byte in
                (32..<127).contains(byte) && byte != 92
                    ? String(UnicodeScalar(byte)) : "\\x" + String(UInt16(byte) + 256, radix: 16).dropFirst()
            }.joined()
        }
        var result = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\n": result += "\\n"
            case "\t": result += "\\t"
            case "\\": result += "\\\\"
            case _ where scalar.value < 32 || (127..<160).contains(scalar.value):
                result += "\\x" + String(scalar.value + 256, radix: 16).dropFirst()
            // These would reverse the rest of a table's row.
            case "\u{202a}"..."\u{202e}", "\u{2066}"..."\u{2069}":
                result += "\\u" + String(scalar.value, radix: 16)
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
