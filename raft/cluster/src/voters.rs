//! Chooses the learners to promote, and advises operators on the number of voters.

use std::collections::BTreeSet;

/// The maximum number of voters. More would only make each commit wait for more disks.
pub const MAX_VOTERS: usize = 7;

/// Returns the learners to promote in one membership change: one if the number of voters is even, two if it is odd.
///
/// Two are promoted together because a cluster that grows from one voter would otherwise briefly have two, and would
/// lose its quorum if the new voter died then.
pub fn promotion<N: Ord + Copy>(voters: usize, ready: &BTreeSet<N>) -> BTreeSet<N> {
    let needed = if voters.is_multiple_of(2) { 1 } else { 2 };
    let possible = voters + needed <= MAX_VOTERS && ready.len() >= needed;
    ready.iter().copied().take(if possible { needed } else { 0 }).collect()
}

/// Returns notes for operators about an even number of voters, or about learners that wait for promotion.
pub fn voter_notes(voters: usize, learners: usize) -> Vec<String> {
    let mut notes = Vec::new();
    if voters > 0 && voters.is_multiple_of(2) {
        notes.push(format!(
            "{voters} voters tolerate the failure of {}, the same as {}: an even number adds a machine that can fail \
             and gains nothing. Join one more node; it becomes a voter automatically",
            (voters - 1) / 2,
            voters - 1
        ));
    }
    if learners > 0 && voters % 2 == 1 {
        notes.push(format!(
            "a learner serves sessions and holds all records but has no vote: {} voters would tolerate the failure of \
             {}, the same as {voters}. Join one more node, and both become voters automatically",
            voters + 1,
            voters / 2
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_even_number_of_voters_is_told_why_not() {
        assert!(voter_notes(2, 0)[0].contains("2 voters tolerate the failure of 0, the same as 1"));
        assert!(voter_notes(1, 1)[0].contains("2 voters would tolerate the failure of 0, the same as 1"));
        assert!(voter_notes(3, 0).is_empty() && voter_notes(1, 0).is_empty());
    }
}
