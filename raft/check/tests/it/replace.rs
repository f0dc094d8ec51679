//! Model-checks resumes and downloads beside an unfinished replacement, and checks that each broken rule is detected.

use flotilla_check::explore::{Bound, SearchReport, explore};
use flotilla_check::replace::Variant::{self, *};
use flotilla_check::replace::{Downloader, ReplaceModel, Uploader};

/// Searches a model. A downloader changes nothing for the uploader, so one cut is enough beside it.
fn search(variant: Variant, uploader: Uploader, downloader: Option<Downloader>) -> SearchReport {
    let model = ReplaceModel { variant, uploader, downloader, cuts: if downloader.is_some() { 1 } else { 2 } };
    explore(&format!("{variant:?}, {uploader:?}, {downloader:?}"), model, Bound::default())
}

#[test]
fn a_resumed_replacement_never_joins_two_files() {
    use Uploader::*;
    for uploader in [Lftp, Curl, OpenSsh, Putty, Ftp, FileZilla, Script, Scp] {
        search(Product, uploader, None).assert_holds();
    }
}

#[test]
fn a_download_beside_a_replacement_is_whole_or_fails() {
    use Downloader::*;
    for downloader in [Mirror, Sftp, Ftp, Pooled] {
        search(Product, Uploader::Lftp, Some(downloader)).assert_holds();
    }
}

#[test]
fn each_rule_of_resuming_is_needed() {
    use Uploader::*;
    for (variant, uploader) in [
        (NotesLate, Lftp),
        (ForgetsWithPart, Lftp),
        (ForgetsBeforePublish, Lftp),
        (EndsOthersBeforePublish, Ftp),
        (PublishesWithLength, Lftp),
        (NeverWaitsForForget, Lftp),
        (IgnoresBirthTime, Lftp),
        (IgnoresShownSize, OpenSsh),
        (RefusesAtClose, Curl),
        (IgnoresFirstOffset, Curl),
        (IgnoresFirstOffset, Lftp),
        (OverlaysWithoutNote, OpenSsh),
        (SkipsBarrier, Lftp),
        (AppendsBlindly, Script),
        (GivesOldSize, Ftp),
        (ListsOldSizeForAll, FileZilla),
    ] {
        search(variant, uploader, None).assert_caught();
    }
}

#[test]
fn each_rule_of_downloads_is_needed() {
    use Downloader::*;
    for (variant, downloader) in
        [(ListsKeptLengthForAll, Mirror), (ReadsAfterWrongSize, Sftp), (ReadsBesidePart, Pooled)]
    {
        search(variant, Uploader::Lftp, Some(downloader)).assert_caught();
    }
}
