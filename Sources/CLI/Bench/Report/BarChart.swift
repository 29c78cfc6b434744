/// An SVG chart with one group of horizontal bars for each row of a report.
struct BarChart {
    private static let colors: [String] = ["#2563eb", "#e69f00"]
    private static let left = 320, maxBarWidth = 400, barHeight = 16, width = 820

    var file: String
    var title: String
    var metric: Metric
    var rows: [Report.Row]

    func svg(systems: [Report.System]) -> String {
        var elements = [text(title, x: 16, y: 26, #" font-size="16" font-weight="bold""#)]
        for (index, system) in systems.enumerated() {
            let x = Self.left + 230 * index
            elements += [
                bar(index, x: x, y: 42, width: 14), text("\(system.title), \(system.api)", x: x + 20, y: 54),
            ]
        }
        let largest = rows.flatMap(\.cells).compactMap { $0.median(metric) }.max() ?? 0
        var y = 74
        for row in rows {
            let middle = y + row.cells.count * Self.barHeight / 2
            elements.append(
                text(row.scenario.title, x: Self.left - 10, y: middle + 4, #" text-anchor="end""#))
            for (index, cell) in row.cells.enumerated() {
                let share = largest > 0 ? (cell.median(metric) ?? 0) / largest : 0
                let width = Int((share * Double(Self.maxBarWidth)).rounded(.up))
                elements.append(bar(index, x: Self.left, y: y, width: width))
                elements.append(text(cell.text(metric), x: Self.left + width + 6, y: y + 12))
                y += Self.barHeight
            }
            y += 12
        }
        return """
            <svg xmlns="http://www.w3.org/2000/svg" width="\(Self.width)" height="\(y)" \
            viewBox="0 0 \(Self.width) \(y)" role="img" \
            font-family="sans-serif" font-size="12" fill="#1f2937">
            <title>\(escapeMarkup(title))</title>
            <rect width="100%" height="100%" fill="white"/>
            \(elements.joined(separator: "\n"))
            </svg>

            """
    }

    private func bar(_ system: Int, x: Int, y: Int, width: Int) -> String {
        let (height, color) = (Self.barHeight - 2, Self.colors[system])
        return #"<rect x="\#(x)" y="\#(y)" width="\#(width)" height="\#(height)" fill="\#(color)"/>"#
    }

    private func text(_ content: String, x: Int, y: Int, _ attributes: String = "") -> String {
        #"<text x="\#(x)" y="\#(y)"\#(attributes)>\#(escapeMarkup(content))</text>"#
    }
}

/// Escapes text for both XML and Markdown.
func escapeMarkup(_ text: String) -> String {
    text.unicodeScalars.map { scalar in
        if scalar.value < 32 { return " " }
        return #"&<>|[]*_`\"#.unicodeScalars.contains(scalar) ? "&#\(scalar.value);" : String(scalar)
    }.joined()
}
