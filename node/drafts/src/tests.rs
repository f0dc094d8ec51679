//! Checks the rules of uploads against every kind of input.

use super::*;

fn all_inputs() -> Vec<(Flags, NameState, Start)> {
    let mut starts = vec![Start::Unknown, Start::End, Start::Never];
    for offset in [0, 4, 9] {
        starts.extend([Start::At(offset), Start::Length(offset)]);
    }

    let mut inputs = Vec::new();
    for bits in 0..64 {
        let [read, write, append, create, truncate, exclusive] = [1, 2, 4, 8, 16, 32].map(|bit| bits & bit != 0);
        let flags = Flags { read, write: write || append, append, create, truncate, exclusive };
        for stored in [None, Some(0), Some(9)] {
            for draft in [Draft::None, Draft::Cut(0), Draft::Cut(4), Draft::Blocked] {
                for mode in [Mode::Whole, Mode::Resumable] {
                    let name = NameState { stored, draft, mode, ..NameState::default() };
                    inputs.extend(starts.iter().map(|start| (flags, name, *start)));
                }
            }
        }
    }
    inputs
}

#[test]
fn a_missing_size_can_only_refuse_or_start_anew() {
    for (flags, name, start) in all_inputs() {
        let without_size = decide(flags, name, start);
        let with_size = decide(flags, NameState { last_size: LastSize::Fits, ..name }, start);

        let starts_anew = without_size == Ok(Action::NewDraft) && start == Start::At(0);
        assert!(without_size.is_err() || starts_anew || without_size == with_size, "{flags:?} {name:?} {start:?}");
    }
}

#[test]
fn no_earlier_byte_is_used_after_a_wrong_size() {
    for (flags, name, start) in all_inputs() {
        let name = NameState { last_size: LastSize::OfOtherContent, ..name };
        match decide(flags, name, start) {
            _ if flags.create && flags.exclusive => {}
            Err(_) | Ok(Action::Overlay { must_cover: true }) => {}
            Ok(Action::NewDraft) if flags.truncate => {}
            Ok(Action::NewDraft) => assert!(name.stored.is_none() && matches!(start, Start::Unknown | Start::At(0))),
            Ok(Action::Edit | Action::Continue) => assert!(start == Start::Unknown && depends_on_start(flags, name)),
            other => panic!("{flags:?} {name:?} {start:?} gives {other:?}"),
        }
    }
}

#[test]
fn no_file_is_edited_beside_an_unfinished_replacement() {
    for (flags, name, start) in all_inputs() {
        if name.draft != Draft::None && decide(flags, name, start) == Ok(Action::Edit) {
            assert!(start == Start::Unknown && depends_on_start(flags, name), "{flags:?} {name:?} {start:?}");
        }
    }
}

#[test]
fn a_part_is_not_continued_without_a_change() {
    for (flags, name, _) in all_inputs() {
        let name = NameState { draft: Draft::Cut(4), last_size: LastSize::Fits, ..name };

        assert_ne!(decide(flags, name, Start::Never), Ok(Action::Continue), "{flags:?} {name:?}");
    }
}

#[test]
fn a_whole_upload_is_never_refused() {
    for (_, name, _) in all_inputs() {
        for truncate in [false, true] {
            let flags = Flags { write: true, create: true, truncate, ..Flags::default() };

            assert!(decide(flags, name, Start::Unknown).and(decide(flags, name, Start::At(0))).is_ok(), "{name:?}");
        }
    }
}

#[test]
fn a_whole_upload_to_a_free_name_meets_no_byte_of_an_earlier_attempt() {
    for (flags, name, _) in all_inputs() {
        let flags = Flags { write: true, create: true, read: flags.read, ..Flags::default() };
        for last_size in [LastSize::None, LastSize::OfOtherContent] {
            let name = NameState { stored: None, last_size, ..name };

            assert!(decide(flags, name, Start::Unknown).is_ok(), "{flags:?} {name:?}");
            assert_eq!(decide(flags, name, Start::At(0)), Ok(Action::NewDraft), "{flags:?} {name:?}");
        }
    }
}

#[test]
fn a_lost_note_refuses_every_resume_and_no_plain_append() {
    for (flags, name, start) in all_inputs() {
        let known = NameState { stored: Some(9), draft: Draft::None, ..name };
        let lost = NameState { draft: Draft::Unknown, ..known };
        let after_size = NameState { last_size: LastSize::Fits, ..lost };

        let extends_file = flags.append || matches!(start, Start::At(9) | Start::Length(9));
        if extends_file {
            let action = decide(flags, after_size, start);
            let changes_file = matches!(action, Ok(Action::Edit | Action::Append { .. }));
            assert!(!changes_file || flags.exclusive, "{flags:?} {start:?}");
        }

        let is_plain_append = flags.append && !matches!(start, Start::Length(_));
        if is_plain_append || flags.truncate || !flags.write || start == Start::At(0) {
            assert_eq!(decide(flags, lost, start), decide(flags, known, start), "{flags:?} {start:?}");
        }
    }
}

#[test]
fn only_the_mode_whole_tells_resumes_from_appends_and_edits() {
    let plain = Flags { write: true, ..Flags::default() };
    let create = Flags { create: true, ..plain };
    let append = Flags { append: true, ..create };
    let record = Ok(Action::Append { needs_same_file: false });
    let resume = Err(Refusal::Resume);

    for (client, flags, resume_style, told, start, expected) in [
        ("curl -C -", Flags { append: true, ..plain }, ResumeStyle::Plain, Told::Size(9), Start::Unknown, resume),
        ("psftp reput", plain, ResumeStyle::ByHandle, Told::Nothing, Start::Unknown, resume),
        ("sftp reput", append, ResumeStyle::WithCreate, Told::Size(9), Start::Unknown, resume),
        ("lftp put -c", create, ResumeStyle::WithCreate, Told::Size(9), Start::At(9), resume),
        ("lftp without a write", create, ResumeStyle::WithCreate, Told::Size(9), Start::Never, resume),
        ("reput behind sshd", append, ResumeStyle::Either, Told::Size(9), Start::Unknown, resume),
        ("libssh behind sshd", plain, ResumeStyle::Either, Told::Size(9), Start::Unknown, resume),
        ("SIZE and APPE", append, ResumeStyle::Plain, Told::Nothing, Start::Length(9), resume),
        ("REST and STOR", create, ResumeStyle::Plain, Told::Nothing, Start::Length(9), resume),
        ("APPE", append, ResumeStyle::Plain, Told::Nothing, Start::End, record),
        ("curl -a", append, ResumeStyle::Plain, Told::Nothing, Start::At(0), record),
        ("paramiko", append, ResumeStyle::Plain, Told::Size(9), Start::At(9), record),
        ("JSch", create, ResumeStyle::Plain, Told::Size(9), Start::At(9), record),
        ("sshfs", Flags { append: true, ..plain }, ResumeStyle::WithCreate, Told::Size(9), Start::At(9), record),
        ("SQLite", Flags { read: true, ..plain }, ResumeStyle::Plain, Told::Size(9), Start::At(9), Ok(Action::Edit)),
        ("a patch", plain, ResumeStyle::Plain, Told::Nothing, Start::At(9), Ok(Action::Edit)),
    ] {
        let whole = NameState { stored: Some(9), told, resume_style, ..NameState::default() };

        assert_eq!(decide(flags, whole, start), expected, "{client}");
        assert!(decide(flags, NameState { mode: Mode::Resumable, ..whole }, start).is_ok(), "{client}");
    }
}
