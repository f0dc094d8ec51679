//! Checks promise P2 (quota): stored data never exceeds the quota, usage is never under-counted, and no quota leaks.

use serde::{Deserialize, Serialize};

use super::{Findings, JUDGED_AT_REST};

/// The totals of an account's files that certainly existed at one instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Default)]
pub struct Sample {
    pub at_ns: u64,
    /// The total size of the user's visible files and temporary files. This is a lower bound on the stored bytes.
    pub bytes: u64,
    pub files: u64,
    /// How many of `bytes` and `files` belong to temporary files, such as unfinished uploads.
    #[serde(default)]
    pub staged: (u64, u64),
}

/// A user's usage after all activity has ended, both as the cluster counts it and as found on the storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdleUsage {
    pub at_ns: u64,
    pub stored_bytes: u64,
    pub stored_files: u64,
    pub used_bytes: u64,
    pub used_files: u64,
    /// Whether the remaining quota could be filled exactly, and one more byte was refused.
    pub filled: Option<bool>,
}

/// An upload that was refused for exceeding the quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refusal {
    pub at_ns: u64,
    /// The upload's size in the limit's unit, bytes or files.
    pub size: u64,
    /// An upper bound on the user's used and reserved quota at any instant of the refused upload.
    pub possibly_used: u64,
    /// Whether `possibly_used` includes uploads with an unknown outcome.
    pub excused: bool,
    /// Whether all nodes had recovered from the last fault.
    pub at_rest: bool,
}

/// A quota, in which 0 means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    pub bytes: u64,
    pub files: u64,
}

/// A period in which an upload and the file that it replaces may both be on the storage. `bytes` is an upper bound on
/// the size of the smaller file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overlap {
    pub during: std::ops::RangeInclusive<u64>,
    pub bytes: u64,
}

/// Checks the rule `Q-bytes`: a user's stored data never exceeds the quota. While an upload replaces a file, only the
/// larger of the two files counts.
pub fn samples(user: &str, quota: Quota, samples: &[Sample], overlaps: &[Overlap], findings: &mut Findings) {
    findings.checked += samples.len() as u64;
    findings.count("samples", samples.len() as u64);
    for sample in samples {
        let now = overlaps.iter().filter(|overlap| overlap.during.contains(&sample.at_ns));
        let (bytes, files) = now.fold((0, 0), |(bytes, files), one| (one.bytes.saturating_add(bytes), files + 1));
        let exceeds = |limit: u64, all: u64, lent: u64| limit != 0 && all > limit + lent.min(limit);
        if exceeds(quota.bytes, sample.bytes, sample.staged.0.min(bytes))
            || exceeds(quota.files, sample.files, sample.staged.1.min(files))
        {
            let text = format!(
                "{user}: {} bytes in {} files stored at once, quota {} and {}",
                sample.bytes, sample.files, quota.bytes, quota.files
            );
            findings.violated("Q-bytes", sample.at_ns, text);
        }
        let near = quota.bytes != 0 && sample.bytes * 10 >= quota.bytes * 9;
        findings.count("samples within a tenth of the quota", u64::from(near));
    }
}

/// The bytes and files that the cluster reported as used or reserved for a user, at a time when all files in `sample`
/// existed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsageSample {
    pub sample: Sample,
    pub bytes: u64,
    pub files: u64,
}

/// Checks the rule `Q-counted`: the quota that the cluster reports as used or reserved always covers the files on the
/// storage.
pub fn counted(user: &str, all: &[UsageSample], findings: &mut Findings) {
    findings.count("times that the ledger was read beside the storage", all.len() as u64);
    for UsageSample { sample, bytes, files } in all {
        if *bytes < sample.bytes || *files < sample.files {
            let (stored, of) = (sample.bytes, sample.files);
            let text =
                format!("{user}: {bytes} bytes, {files} files counted or granted, {stored} in {of} files stored");
            findings.violated("Q-counted", sample.at_ns, text);
        }
    }
}

/// Checks that an idle account's usage equals its stored data, and that the whole quota can be used.
pub fn at_rest(user: &str, quota: Quota, rest: &IdleUsage, findings: &mut Findings) {
    findings.checked += 1;
    let counted = (rest.used_bytes, rest.used_files);
    let stored = (rest.stored_bytes, rest.stored_files);
    if counted != stored {
        let rule = if counted.0 < stored.0 || counted.1 < stored.1 { "Q-under" } else { "Q-leak" };
        findings.violated(rule, rest.at_ns, format!("{user}: counted {counted:?} (bytes, files), stored {stored:?}"));
    }
    if (quota.bytes != 0 && stored.0 > quota.bytes) || (quota.files != 0 && stored.1 > quota.files) {
        findings.violated("Q-bytes", rest.at_ns, format!("{user}: {stored:?} stored at rest, quota {quota:?}"));
    }
    match rest.filled {
        Some(true) => findings.count("quotas filled to the last byte", 1),
        Some(false) => {
            findings.violated("Q-live", rest.at_ns, format!("{user}: what is left cannot be had, or more can"))
        }
        None => findings.unknown.push(format!("{user}: nobody tried to fill the quota at the end")),
    }
}

/// Checks the rule `Q-refuse`: the server must not refuse an upload that certainly fits in the quota. `unit` states
/// whether `limit` counts bytes or files.
pub fn refusals(user: &str, (limit, unit): (u64, &str), refusals: &[Refusal], findings: &mut Findings) {
    findings.count("refusals", refusals.len() as u64);
    for refusal in refusals {
        findings.count("refusals judged", u64::from(!refusal.excused));
        findings.count(&format!("refusals judged for {unit}"), u64::from(!refusal.excused));
        findings.count(JUDGED_AT_REST, u64::from(!refusal.excused && refusal.at_rest));
        if refusal.possibly_used + refusal.size <= limit {
            let (size, used) = (refusal.size, refusal.possibly_used);
            let text = format!("{user}: {size} {unit} refused although at most {used} of {limit} can have been taken");
            findings.violated("Q-refuse", refusal.at_ns, text);
        }
    }
}
