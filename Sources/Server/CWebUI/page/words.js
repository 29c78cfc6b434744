// Numbers and times as people read them.

/// 1234567 as 1,234,567.
export const count = (number) => (number ?? 0).toLocaleString("en");

/// A length of time in milliseconds, with its unit.
export function span(ms) {
    if (ms === null || ms === undefined) return "–";
    if (ms < 10) return `${+ms.toFixed(1)} ms`;
    if (ms < 1000) return `${Math.round(ms)} ms`;
    if (ms < 10_000) return `${(ms / 1000).toFixed(1)} s`;
    const seconds = Math.round(ms / 1000);
    if (seconds < 120) return `${seconds} s`;
    const minutes = Math.round(seconds / 60);
    if (minutes < 120) return `${minutes} min`;
    const hours = Math.round(minutes / 60);
    return hours < 48 ? `${hours} h` : `${Math.round(hours / 24)} days`;
}

/// A number of bytes, with its unit.
export function size(bytes) {
    if (bytes === null || bytes === undefined) return "–";
    if (bytes < 1024) return `${Math.round(bytes)} B`;
    const units = ["KiB", "MiB", "GiB", "TiB"];
    let value = bytes / 1024;
    let unit = 0;
    while (value >= 1000 && unit < units.length - 1) {
        value /= 1024;
        unit += 1;
    }
    return `${value < 10 ? value.toFixed(1) : Math.round(value)} ${units[unit]}`;
}

const pad = (number, digits = 2) => String(number).padStart(digits, "0");

/// The browser's time zone at a date, as in UTC+5:30.
function zoneAt(date) {
    const offset = -date.getTimezoneOffset();
    if (offset === 0) return "UTC";
    const [hours, minutes] = [Math.floor(Math.abs(offset) / 60), Math.abs(offset) % 60];
    return `UTC${offset > 0 ? "+" : "-"}${hours}${minutes ? `:${pad(minutes)}` : ""}`;
}

/// The time of day, on the clock of whoever looks; with the date if it is not today's.
export function moment(time, { exact = false, zone = true } = {}) {
    if (!time) return "–";
    const date = new Date(time);
    const clock = `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
    const day = `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
    const isToday = date.toDateString() === new Date().toDateString();
    const fraction = exact ? `.${pad(date.getMilliseconds(), 3)}` : "";
    return (isToday ? "" : `${day} `) + clock + fraction + (zone ? ` ${zoneAt(date)}` : "");
}

/// A state or a cause by its name in the API, as words.
export const words = (name) =>
    String(name ?? "")
        .replace(/([a-z])([A-Z])/g, "$1 $2")
        .replaceAll("_", " ")
        .toLowerCase();
