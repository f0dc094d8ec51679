//! Tests that a user without permissions in a folder learns nothing about its contents. Each request gets the same
//! reply for a file, a folder and a missing name, also through symlinks.

use std::os::unix::fs::symlink;

use flotilla_model::Permission;
use flotilla_session::*;

use crate::house::*;
use crate::rights::with_rights;

use Permission::*;

/// The names that the test requests in the hidden folder: a file, a folder and a name that does not exist.
const KINDS: [&str; 3] = ["file", "folder", "missing"];

fn told<T>(result: Result<T, FileError>) -> String {
    result.map_or_else(|failure| failure.to_string(), |_| "done".into())
}

/// Sends each kind of request that follows a symlink at `path`, and returns the replies.
async fn followed(session: &Session, path: &str) -> Vec<String> {
    let (name, attributes) = (path.as_bytes(), SetStat::default());
    let write = OpenFlags { create: false, truncate: false, ..WRITE };
    let mut answers = Vec::new();
    for flags in [
        READ,
        OpenFlags { create: true, ..READ },
        write,
        OpenFlags { create: true, ..write },
        OpenFlags { truncate: true, ..write },
        OpenFlags { append: true, ..write },
        OpenFlags { read: true, ..WRITE },
        WRITE,
    ] {
        answers.push(told(session.open(name, flags, attributes).await));
    }
    answers.push(told(session.open_dir(name).await));
    answers.push(told(session.stat(name).await));
    for wanted in [
        SetStat { mode: Some(0o600), ..attributes },
        SetStat { times: Some((1, 1)), ..attributes },
        SetStat { size: Some(0), ..attributes },
    ] {
        answers.push(told(session.set_stat(name, wanted).await));
    }
    let real = session.real_path(name).await.unwrap();
    answers.push(if real == name { "as it was sent".into() } else { String::from_utf8(real).unwrap() });
    answers
}

/// Sends each kind of request that does not follow a symlink at `path`, and returns the replies.
async fn of_the_name(session: &Session, path: &str) -> Vec<String> {
    let (name, attributes) = (path.as_bytes(), SetStat::default());
    let exclusive = OpenFlags { exclusive: true, truncate: false, ..WRITE };
    vec![
        told(session.open(name, exclusive, attributes).await),
        told(session.lstat(name).await),
        told(session.read_link(name).await),
        told(session.remove(name).await),
        told(session.remove_dir(name).await),
        told(session.make_dir(name, attributes).await),
        told(session.symlink(b"/open/file", name).await),
        told(session.symlink(&[name, b"/deeper"].concat(), b"/link").await),
        told(session.rename(name, b"/open/x").await),
        told(session.rename(b"/open/file", name).await),
        told(session.posix_rename(name, b"/open/x").await),
        told(session.posix_rename(b"/open/file", name).await),
    ]
}

/// Tries both kinds of rename to move an open upload to `path`, and returns the replies.
async fn of_an_upload(session: &Session, path: &str) -> Vec<String> {
    let upload = session.open(b"/open/new", WRITE, SetStat::default()).await.unwrap();
    let answers = vec![
        told(session.rename(b"/open/new", path.as_bytes()).await),
        told(session.posix_rename(b"/open/new", path.as_bytes()).await),
    ];
    upload.close().await.unwrap();
    session.remove(b"/open/new").await.unwrap();
    answers
}

#[tokio::test]
async fn a_folder_without_any_right_tells_no_names() {
    let less: &[Permission] = &[List, Download, Upload, Rename, Delete, CreateDirs, CreateSymlinks];
    for elsewhere in [&[Any], less] {
        let (house, admitted) = with_rights(&[("/", elsewhere), ("/hidden", &[])]).await;
        std::fs::create_dir_all(house.path("demo/hidden/folder")).unwrap();
        std::fs::write(house.path("demo/hidden/file"), "x").unwrap();
        symlink("hidden", house.path("demo/way")).unwrap();
        for kind in KINDS {
            symlink(format!("hidden/{kind}"), house.path(&format!("demo/to-{kind}"))).unwrap();
        }
        let session = admitted.session();
        for (before, behind) in [("/hidden/", ""), ("/way/", ""), ("/hidden/", "/x"), ("/way/", "/x")] {
            let mut answers = Vec::new();
            for kind in KINDS {
                let path = format!("{before}{kind}{behind}");
                let mut told = followed(session, &path).await;
                told.extend(of_the_name(session, &path).await);
                told.extend(of_an_upload(session, &path).await);
                answers.push(told);
            }
            assert_eq!(answers[0], answers[2], "a file and nothing: {before}…{behind}");
            assert_eq!(answers[1], answers[2], "a folder and nothing: {before}…{behind}");
        }
        let mut answers = Vec::new();
        for kind in KINDS {
            answers.push(followed(session, &format!("/to-{kind}")).await);
        }
        assert_eq!(answers[0], answers[2], "links to a file and to nothing");
        assert_eq!(answers[1], answers[2], "links to a folder and to nothing");
        assert_eq!(house.read("demo/hidden/file"), "x");
    }
}
