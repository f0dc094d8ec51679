//! Pagination of lists.

/// Selects one page of a list that is sorted by name.
#[derive(Clone, Debug, Default)]
pub struct PageRequest {
    /// The name after which the page starts, in list order. If empty, the page starts at the beginning of the list.
    pub after: String,
    /// The number of rows to skip before the page starts.
    pub offset: usize,
    pub limit: usize,
    /// Whether to list in reverse name order.
    pub descending: bool,
}

impl PageRequest {
    /// Returns the rows of the requested page.
    ///
    /// `after` is `self.after` parsed as a name, and `name` returns a row's name. `all` yields the rows that follow a
    /// given name in ascending order, or every row if given `None`.
    pub(crate) fn take<N: Ord, T, I: Iterator<Item = T>>(
        &self,
        after: Option<&N>,
        name: impl Fn(&T) -> &N,
        all: impl Fn(Option<&N>) -> I,
    ) -> Vec<T> {
        if !self.descending {
            return all(after).skip(self.offset).take(self.limit).collect();
        }
        let before = || all(None).take_while(|row| after.is_none_or(|after| name(row) < after));
        let left = before().count().saturating_sub(self.offset);
        let mut rows: Vec<T> = before().take(left).skip(left.saturating_sub(self.limit)).collect();
        rows.reverse();
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_of_either_order_go_on_where_the_one_before_ended() {
        const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
        let page = |after: &'static str, offset, descending| {
            let rows = PageRequest { after: after.into(), offset, limit: 2, descending };
            let after = Some(after).filter(|after| !after.is_empty());
            let behind = |after: Option<&&'static str>| {
                let after = after.copied();
                NAMES.into_iter().filter(move |name| after.is_none_or(|after| *name > after))
            };
            rows.take(after.as_ref(), |name| name, behind).concat()
        };
        assert_eq!([page("", 0, false), page("b", 0, false), page("", 4, false)], ["ab", "cd", "e"]);
        assert_eq!(
            [page("", 0, true), page("d", 0, true), page("b", 0, true), page("", 4, true)],
            ["ed", "cb", "a", "a"]
        );
        assert_eq!(
            [page("b", 1, false), page("d", 1, true), page("e", 0, false), page("", 9, true)],
            ["de", "ba", "", ""]
        );
    }
}
