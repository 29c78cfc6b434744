// Standard output and error without buffers that could be lost, and without Foundation.

import Glibc
import ParleyClient
package import Platform

package enum Terminal {
    /// Whether the program goes on when nobody reads its output any more, since its exit code tells what it
    /// found.
    // Set before there are other threads.
    nonisolated(unsafe) static var outlivesReaders = false

    /// Writes all of the text, as ``write(_:to:)-([UInt8],_)`` does.
    package static func write(_ text: String, to descriptor: Int32) {
        write(text.rawBytes, to: descriptor)
    }

    /// Writes all of the bytes. If standard output does not take them the program ends, since whoever reads
    /// it would take a part for the whole: with an error, or quietly if nobody reads any more.
    package static func write(_ bytes: [UInt8], to descriptor: Int32 = STDOUT_FILENO) {
        do throws(SystemError) {
            try writeAll(bytes, to: descriptor)
        } catch {
            guard descriptor == STDOUT_FILENO else { return }
            StatusLine.clear()
            // Threads may still be at work, and nothing is held back that would have to be written.
            guard error.code != EPIPE else {
                if outlivesReaders { return }
                _exit(ExitStatus.success.rawValue)
            }
            let failure = CommandFailure(unwritten: error)
            write("parley: \(failure.message)\n", to: STDERR_FILENO)
            _exit(failure.code.rawValue)
        }
    }

    /// Writes to standard output for a program that holds something, which it has to see to before it ends;
    /// false if nobody reads any more.
    @discardableResult
    package static func offer(_ bytes: [UInt8]) throws(CommandFailure) -> Bool {
        do throws(SystemError) {
            try writeAll(bytes, to: STDOUT_FILENO)
            return true
        } catch {
            guard error.code == EPIPE else { throw CommandFailure(unwritten: error) }
            return false
        }
    }

    /// Writes a line of news to standard output, without which the program goes on.
    package static func tell(_ text: String) { try? writeAll((text + "\n").rawBytes, to: STDOUT_FILENO) }

    /// Writes all of the bytes, however slowly they are taken.
    package static func writeAll(_ bytes: [UInt8], to descriptor: Int32) throws(SystemError) {
        StatusLine.makeRoom(for: descriptor)
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count >= 0 {
                rest.removeFirst(count)
            } else if errno == EAGAIN {
                // Whoever started this program may have made it so that nothing waits.
                var wait = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&wait, 1, -1)
            } else if errno != EINTR {
                throw SystemError(code: errno, call: "write")
            }
        }
    }

    /// Writes a line to standard output.
    package static func line(_ text: String = "") { write(text + "\n", to: STDOUT_FILENO) }

    /// Whether a person reads standard output.
    package static var isInteractive: Bool { isatty(STDOUT_FILENO) == 1 }

    /// A line that nobody is to see: from a terminal, which does not show it, or from standard input.
    package static func readSecret(_ prompt: String) throws(CommandFailure) -> Password {
        var settings = termios()
        let isTyped = tcgetattr(STDIN_FILENO, &settings) == 0
        if isTyped {
            var quiet = settings
            quiet.c_lflag &= ~tcflag_t(ECHO)
            tcsetattr(STDIN_FILENO, TCSAFLUSH, &quiet)
            write(prompt + ": ", to: STDERR_FILENO)
        }
        defer {
            if isTyped {
                tcsetattr(STDIN_FILENO, TCSAFLUSH, &settings)
                write("\n", to: STDERR_FILENO)
            }
        }
        var line: [UInt8] = []
        var byte: UInt8 = 0
        while line.count < 4_096 {
            let count = try system("cannot read standard input") { () throws(SystemError) in
                try attempt("read") { read(STDIN_FILENO, &byte, 1) }
            }
            if count == 0 || byte == 10 { break }
            line.append(byte)
        }
        return try Password(line: line)
    }

    /// All of a descriptor, to its end, up to `limit` bytes; nil if there is more.
    package static func readAll(_ descriptor: Int32, limit: Int) throws(SystemError) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65536)
        while true {
            let count = try attempt("read") { read(descriptor, &chunk, chunk.count) }
            if count == 0 { return bytes }
            bytes.append(contentsOf: chunk[..<count])
            if bytes.count > limit { return nil }
        }
    }

    /// Columns of text, two spaces apart, each as wide as its widest cell.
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

    /// Bytes as text for a terminal: control characters and what is not UTF-8 appear as escapes, so that a
    /// value can not command the terminal.
    package static func printable(_ bytes: [UInt8]) -> String {
        guard let text = String(validating: bytes, as: UTF8.self), text.isText else {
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
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
