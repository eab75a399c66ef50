//! Tables that fit a terminal by leaving out columns.

use paxos_core::text::align;

pub struct TableColumn {
    title: &'static str,
    /// Words align left, numbers align right.
    is_left: bool,
    /// A narrow terminal leaves out the columns with the lowest rank first, but never those with 9.
    rank: u8,
}

pub const fn words(title: &'static str, rank: u8) -> TableColumn {
    TableColumn { title, is_left: true, rank }
}

pub const fn number(title: &'static str, rank: u8) -> TableColumn {
    TableColumn { title, is_left: false, rank }
}

/// The lines of a table, the titles first. A column whose cells are all `-` is left out.
pub fn fit<const N: usize>(
    columns: &[TableColumn; N],
    rows: &[[String; N]],
    width: Option<usize>,
) -> Vec<String> {
    let mut shown: Vec<usize> =
        (0..columns.len()).filter(|column| rows.iter().any(|row| row[*column] != "-")).collect();
    loop {
        let titles = shown.iter().map(|column| columns[*column].title.to_owned()).collect();
        let cells = rows.iter().map(|row| shown.iter().map(|column| row[*column].clone()).collect());
        let table: Vec<Vec<String>> = std::iter::once(titles).chain(cells).collect();
        let lines = align(&table, 2, |at| columns[shown[at]].is_left);
        let fits = width.is_none_or(|width| lines.iter().all(|line| line.chars().count() <= width));
        let least = shown.iter().copied().min_by_key(|column| columns[*column].rank);
        match least.filter(|column| !fits && columns[*column].rank < 9) {
            Some(least) => shown.retain(|column| *column != least),
            None => return lines,
        }
    }
}
