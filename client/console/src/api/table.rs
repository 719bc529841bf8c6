//! Filters, sorts and pages a table, so that no answer grows with the cluster.

use std::cmp::Ordering;

use serde::Deserialize;

const USUAL_ROWS: usize = 100;
const MOST_ROWS: usize = 1_000;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct TableQuery {
    /// A part of the name, in any case.
    filter: String,
    /// The start of the name, as an ACL matches it.
    prefix: String,
    /// A column; a leading minus puts the largest first.
    sort: String,
    skip: usize,
    limit: Option<usize>,
}

impl TableQuery {
    pub(super) fn top(sort: &str, rows: usize) -> Self {
        Self { sort: sort.to_owned(), limit: Some(rows), ..Self::default() }
    }

    pub(super) fn matcher(&self) -> impl Fn(&str) -> bool {
        let filter = self.filter.to_lowercase();
        move |name| {
            name.starts_with(&self.prefix)
                && (filter.is_empty() || name.to_lowercase().contains(&filter))
        }
    }

    /// Sorts rows that are in the order of their names. `number` gives a row's value in a column.
    /// Unknown values come last in both directions.
    pub(super) fn sort<T>(&self, rows: &mut [T], number: impl Fn(&T, &str) -> Option<f64>) {
        let (column, is_falling) = (self.sort.trim_start_matches('-'), self.sort.starts_with('-'));
        if self.sort == "-name" {
            return rows.reverse();
        }
        rows.sort_by(|one, other| match (number(one, column), number(other, column)) {
            (Some(one), Some(other)) if is_falling => other.total_cmp(&one),
            (Some(one), Some(other)) => one.total_cmp(&other),
            (None, None) => Ordering::Equal,
            (one, _) => {
                if one.is_some() {
                    Ordering::Less
                } else {
                    Ordering::Greater
                }
            }
        });
    }

    pub(super) fn page<'a, T>(&self, rows: &'a [T]) -> &'a [T] {
        let rest = rows.get(self.skip..).unwrap_or_default();
        &rest[..rest.len().min(self.limit.unwrap_or(USUAL_ROWS).min(MOST_ROWS))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_values_sort_last_in_both_directions_and_a_page_beyond_the_end_is_empty() {
        for (sort, sorted) in
            [("lag", [Some(0.0), Some(2.0), None]), ("-lag", [Some(2.0), Some(0.0), None])]
        {
            let (query, mut rows) = (
                TableQuery { sort: sort.into(), skip: 4, ..Default::default() },
                [None, Some(2.0), Some(0.0)],
            );
            query.sort(&mut rows, |row, _| *row);
            assert_eq!((rows, query.page(&rows).len()), (sorted, 0));
        }
    }
}
