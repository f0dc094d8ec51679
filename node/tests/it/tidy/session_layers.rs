//! Checks that each folder of the session uses only the folders below its own.
//!
//! Several folders add methods to `Mount` and `Session`. A call of those needs no import, so calls are checked by name.

use std::collections::BTreeSet;

use super::layers::{names_from, product_code};
use super::{files, root, words};

/// The folders of `node/session/src/session`, from lowest to highest.
const LAYERS: [&str; 6] = ["mount", "resume", "reporting", "file", "upload", "verb"];
/// This folder belongs to the files directly in `session/`, which stand outside the order.
const UNORDERED: &str = "slot";

/// The calls that go upwards. The head of the calling folder says why.
const EXCEPTIONS: [&str; 5] = [
    "file/stored.rs calls keep_before_edit of upload",
    "reporting/arrivals.rs calls has_upload_to of upload",
    "reporting/arrivals.rs calls is_unreported of file",
    "reporting/pending.rs calls has_upload_to of upload",
    "reporting/renamed_folder.rs calls is_unreported of file",
];

struct Source {
    /// The path below `session/`.
    path: String,
    code: String,
}

impl Source {
    fn folder(&self) -> &str {
        words(&self.path).next().unwrap()
    }

    fn layer(&self) -> Option<usize> {
        LAYERS.iter().position(|layer| *layer == self.folder())
    }

    /// Returns the names that this file takes from the module `session`.
    fn imports(&self) -> BTreeSet<String> {
        // A released log target names a file's former folder, and would look like an import.
        let mut code = self.code.replace("\"flotilla_session::session::", "");

        // `MountState` stores each folder's state, but cannot look into it.
        for layer in LAYERS {
            code = code.replace(&format!("session::{layer}::PerMount"), "");
        }

        let depth = self.path.split('/').count();
        let mut names = BTreeSet::from_iter(names_from("session::", &code, depth).into_iter().map(String::from));

        // The methods of the trait `Files` are the verbs.
        for rest in code.split("use crate::").skip(1) {
            let import = rest.split(';').next().unwrap();
            if import.ends_with('*') || words(import).any(|word| word == "Files") {
                names.insert("verb".to_owned());
            }
        }
        names
    }

    /// Returns the methods of this file that a lower folder could call without an import from this one.
    fn offered_methods(&self, sources: &[Source]) -> Vec<&str> {
        let mut methods = Vec::new();
        for rest in self.code.split("\nimpl").skip(1) {
            let block = rest.split("\n}").next().unwrap();
            // The words of one letter are generic parameters.
            let owner = words(block).find(|word| word.len() > 1).unwrap();

            // Each folder can reach a `PerMount` through `MountState`.
            let is_own_type = sources.iter().any(|other| other.folder() == self.folder() && other.declares(owner));
            if is_own_type && owner != "PerMount" {
                continue;
            }

            for line in block.lines().filter(|line| line.starts_with("    pub")) {
                methods.extend(words(line).skip_while(|word| *word != "fn").nth(1));
            }
        }
        methods
    }

    fn declares(&self, name: &str) -> bool {
        let mut rests = self.code.split("struct ").skip(1).chain(self.code.split("enum ").skip(1));
        rests.any(|rest| words(rest).next() == Some(name))
    }

    fn calls(&self, method: &str) -> bool {
        let paths = ["Mount", "Session", "Self"].map(|owner| format!("{owner}::{method}"));
        self.code.contains(&format!(".{method}(")) || paths.iter().any(|path| self.code.contains(path))
    }
}

/// Describes each import and each call that goes from a folder to a higher one.
fn upward_uses(sources: &[Source]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for source in sources {
        let Some(layer) = source.layer() else { continue };
        let imports = source.imports();
        for higher in &LAYERS[layer + 1..] {
            if imports.contains(*higher) {
                found.insert(format!("{} imports {higher}", source.path));
            }
        }
    }

    for callee in sources {
        for method in callee.offered_methods(sources) {
            for caller in sources {
                let is_lower = caller.layer().is_some() && caller.layer() < callee.layer();
                if is_lower && caller.calls(method) {
                    found.insert(format!("{} calls {method} of {}", caller.path, callee.folder()));
                }
            }
        }
    }
    found
}

#[test]
fn no_folder_uses_a_higher_one() {
    let top = root().join("node/session/src/session");
    let mut sources = Vec::new();
    for file in files(&top) {
        let path = file.strip_prefix(&top).unwrap().to_str().unwrap().to_owned();
        let source = Source { path, code: product_code(&file) };

        let is_placed = source.layer().is_some() || source.folder() == UNORDERED || !source.path.contains('/');
        assert!(is_placed, "LAYERS lacks the folder {}", source.folder());
        sources.push(source);
    }

    assert_eq!(Vec::from_iter(upward_uses(&sources)), EXCEPTIONS, "move the called code down, or the caller up");
}

#[test]
fn an_upward_use_is_seen_in_each_spelling() {
    let added = "
impl Mount {
    pub(crate) async fn add_upload(&self) {}
}
impl<'a> Resumes<'a> {
    pub(in crate::session) fn take_part(&self) {}
}
struct PerMount;
impl PerMount {
    pub fn count_uploads(&self) {}
}";
    let found_in = |path: &str, code: &str| {
        let callee = Source { path: "upload/open_uploads.rs".to_owned(), code: added.to_owned() };
        let caller = Source { path: path.to_owned(), code: code.to_owned() };
        upward_uses(&[callee, caller]).len()
    };

    for code in [
        "use crate::session::upload::Upload;",
        "use crate::session::{Work, upload};",
        "use crate::{FileError, session::upload::Upload};",
        "super::super::upload::stage::stage()",
        "use crate::files::{FileError, Files};",
        "self.mount\n    .add_upload()",
        "mounts.map(Mount::add_upload)",
        "Self::take_part(self)",
        "self.upload.count_uploads()",
    ] {
        assert_eq!(found_in("resume/notes.rs", code), 1, "{code}");
        assert_eq!(found_in("verb/open.rs", code), 0, "{code}");
    }
}
