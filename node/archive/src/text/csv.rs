//! Writes CSV that is safe to open in a spreadsheet.

/// Writes rows of equal length as CSV, such that a spreadsheet takes no cell for a formula.
pub fn csv_rows(rows: impl Iterator<Item = Vec<String>>) -> Vec<u8> {
    let mut writer = csv::WriterBuilder::new().quote_style(csv::QuoteStyle::NonNumeric).from_writer(Vec::new());
    for row in rows {
        writer.write_record(row.into_iter().map(as_text)).expect("rows of equal length can be written to memory");
    }
    writer.into_inner().expect("memory can be flushed")
}

/// The start of a CSV file for a spreadsheet. Without it, Excel reads `Müller` as `MÃ¼ller`.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Puts an apostrophe before text that a spreadsheet would take for a formula.
///
/// Spreadsheets in many locales split rows at semicolons and then overlook the quotes. So text after a semicolon, a tab
/// or a line break gets one too.
fn as_text(cell: String) -> String {
    let mut text = String::from(if cell.starts_with(['\t', '\r']) { "'" } else { "" });
    for part in cell.split_inclusive([';', '\t', '\r', '\n']) {
        if part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@']) {
            text.push('\'');
        }
        text.push_str(part);
    }
    text
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_cell_becomes_a_formula() {
        let cells = ["=1", "+1", "-1", "@a", "\ta", "\ra", " =1", "/a;=1", "/a\n@b", "/a-b=c;d"];
        let texts = ["'=1", "'+1", "'-1", "'@a", "'\ta", "'\ra", "' =1", "/a;'=1", "/a\n'@b", "/a-b=c;d"];
        assert_eq!(cells.map(|cell| super::as_text(cell.into())), texts);
    }
}
