//! Lays out tables. A pipe gets one line per row. On a terminal that is too narrow for that, long texts are wrapped, and
//! the columns that still do not fit continue in further tables, each of which repeats the first column.
//!
//! A word is never broken, so that keys and addresses can be copied.

use std::io::stdout;

use comfy_table::{ColumnConstraint, ContentArrangement, Table, Width, presets};

use crate::figures::is_for_people;

/// The spaces around each cell.
const PADDING: usize = 2;
/// The width of a terminal that does not know its size.
const USUAL_WIDTH: usize = 80;
/// The width below which no column is wrapped.
const WRAPPED_MIN: usize = 32;

/// Returns the number of columns of the terminal on standard output. If there is none, or it does not know its size,
/// `COLUMNS` may give the width, as `watch` does for the programs that it shows.
pub(super) fn terminal_width() -> Option<usize> {
    let size = is_for_people().then(|| rustix::termios::tcgetwinsize(stdout()).ok()).flatten();
    let given = std::env::var("COLUMNS").ok().and_then(|text| text.parse().ok());
    let usual = is_for_people().then_some(USUAL_WIDTH);
    [size.map(|size| size.ws_col.into()), given, usual].into_iter().flatten().find(|width| *width > 0)
}

/// Renders rows within `width` columns, or each on one line if there is no limit.
pub(super) fn render(rows: &[Vec<String>], width: Option<usize>) -> String {
    let whole = plain_table(rows.iter().cloned());
    let full = widths(&whole);
    let Some(width) = width.filter(|width| full.iter().sum::<usize>() > *width) else { return trimmed(&whole) };
    // With each word on a line of its own, a column is as wide as its longest word.
    let words = plain_table(rows.iter().map(|row| row.iter().map(|cell| cell.replace(' ', "\n")).collect()));
    let least: Vec<_> =
        widths(&words).iter().zip(&full).map(|(word, full)| WRAPPED_MIN.max(*word).min(*full)).collect();
    let part = |columns: Vec<usize>| {
        let cells = |row: &Vec<String>| columns.iter().map(|at| row.get(*at).cloned().unwrap_or_default()).collect();
        let mut table = plain_table(rows.iter().map(cells));
        let mut spare = width.saturating_sub(columns.iter().map(|at| least[*at]).sum());
        table.set_constraints(columns.iter().map(|&at| {
            let more = spare.min(full[at] - least[at]);
            spare -= more;
            ColumnConstraint::Absolute(Width::Fixed(u16::try_from(least[at] + more).unwrap_or(u16::MAX)))
        }));
        trimmed(&table)
    };
    split(&least, width).into_iter().map(part).collect::<Vec<_>>().join("\n\n")
}

/// Divides columns of these widths among tables, and returns the column numbers of each.
fn split(widths: &[usize], width: usize) -> Vec<Vec<usize>> {
    // If the first column leaves hardly any room, more tables would only repeat it.
    let is_useful = widths[0] + WRAPPED_MIN / 2 <= width;
    let (mut tables, mut last) = (Vec::new(), vec![0]);
    for (at, own) in widths.iter().enumerate().skip(1) {
        if is_useful && last.len() > 1 && last.iter().map(|at| widths[*at]).sum::<usize>() + own > width {
            tables.push(std::mem::replace(&mut last, vec![0]));
        }
        last.push(at);
    }
    tables.push(last);
    tables
}

fn widths(table: &Table) -> Vec<usize> {
    table.column_max_content_widths().into_iter().map(|width| usize::from(width) + PADDING).collect()
}

fn plain_table(rows: impl Iterator<Item = Vec<String>>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled).add_rows(rows);
    table
}

/// Renders a table without the spaces that pad its last column.
fn trimmed(table: &Table) -> String {
    let lines: Vec<_> = table.lines().map(|line| line.trim_end().to_owned()).collect();
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(rows: &[&str], width: usize) -> String {
        render(&rows.iter().map(|row| row.split('|').map(String::from).collect()).collect::<Vec<_>>(), Some(width))
    }

    #[test]
    fn columns_that_do_not_fit_continue_below() {
        let rows = ["ID|UP|ADDRESS", "1|1 d 0 h|10.0.0.1:7400"];
        assert_eq!(rendered(&rows, 28), " ID  UP       ADDRESS\n 1   1 d 0 h  10.0.0.1:7400");
        assert_eq!(rendered(&rows, 26), " ID  UP\n 1   1 d 0 h\n\n ID  ADDRESS\n 1   10.0.0.1:7400");
    }

    #[test]
    fn a_text_is_wrapped_but_a_word_is_not() {
        let text = rendered(&["shop|max_memory=1gb max_items=1000000 reserved_items=1000"], 40);
        assert_eq!(text, " shop  max_memory=1gb max_items=1000000\n       reserved_items=1000");
        let key = "鍵".repeat(50);
        assert_eq!(rendered(&[&format!("{key}|1|2")], 40), format!(" {key}  1  2"));
    }
}
