//! Downloads, moves or removes the entries that a user has selected in a folder. Each passes the verbs of SFTP.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flotilla_html::{self as ui, Fields, Icon};
use flotilla_model::Permission;
use flotilla_session::login::portal::{Holder, digest_of};
use flotilla_session::rules::wall_time;
use flotilla_session::{DirEntry, FileKind, Files, Session, VPath};
use http::StatusCode;
use maud::{Html, html};

use super::folder::{Folder, keep_order};
use super::{csrf, done, field, framed, links, problem, with_status};
use crate::call::Call;
use crate::failure::{Failure, Outcome, require};
use crate::path;
use crate::sessions::Turn;
use crate::transfer::download::version_digest;
use crate::transfer::zip;
use crate::tree::{Entry, Tree};

/// The field with the names. They are in base64, because a name need not be text.
const ENTRY: &str = "entry";
const MAX_NAMED: usize = 10;

/// One request about some entries of a folder.
struct Selection<'a> {
    call: &'a Call,
    holder: Holder,
    turn: Arc<Turn>,
    folder: &'a VPath,
    chosen: BTreeSet<VPath>,
    form: Fields,
}

/// Renders the form to which the check boxes belong, if the user may do anything with a selection.
pub(super) fn toolbar(call: &Call, folder: &VPath, may: &impl Fn(Permission) -> bool) -> Option<Html> {
    use Permission::{DeleteDirs, DeleteFiles, Download, RenameDirs, RenameFiles};
    let actions = [
        (may(Download), "zip", "Download as ZIP"),
        (may(RenameFiles) || may(RenameDirs), "move", "Move…"),
        (may(DeleteFiles) || may(DeleteDirs), "remove", "Remove…"),
    ];
    actions.iter().find(|(is_allowed, ..)| *is_allowed)?;

    Some(html! {
        form #selection .selection.row method="post" action=(form_address(call, folder)) {
            (csrf(call))
            small role="status" { "With the selected:" }
            @for (_, action, label) in actions.iter().filter(|(is_allowed, ..)| *is_allowed) {
                button.button.slim name="with" value=(action) { (label) }
            }
        }
    })
}

fn form_address(call: &Call, folder: &VPath) -> String {
    keep_order(&format!("{}?do=selected", path::url("/browse", folder)), &call.query)
}

pub(super) fn check_box(entry: &DirEntry) -> Html {
    html! {
        label {
            input type="checkbox" form="selection" name=(ENTRY) value=(URL_SAFE_NO_PAD.encode(&entry.name))
                aria-label={ "Select " (path::shown(&entry.name)) };
        }
    }
}

/// Returns the address of the question that a selection of only this entry would get.
pub(super) fn address_of(path: &VPath, action: &str) -> String {
    let entry = URL_SAFE_NO_PAD.encode(path.name());
    format!("{}?do=selected&with={action}&{ENTRY}={entry}", path::url("/browse", &path.parent()))
}

/// Shows the question for the entries that the address names.
pub(super) async fn ask(call: &Call, holder: Holder, folder: &VPath) -> Outcome {
    let selection = Selection::new(call, holder, folder, call.query.clone()).await?;

    match selection.form.get("with") {
        "move" => Ok(selection.ask_for_target(None).await),
        _ => Ok(selection.ask_before_removal(&selection.removable().await?, None).await),
    }
}

pub(super) async fn act(call: &Call, folder: &VPath) -> Outcome {
    let (holder, form) = call.visitors_form().await?;
    let mut selection = Selection::new(call, holder, folder, form).await?;

    match selection.form.get("with") {
        "zip" => {
            zip::send(call, &selection.turn, folder, Tree::of(selection.session(), &selection.chosen).await?).await
        }
        "move" if selection.form.has("to") => Ok(selection.move_all().await),
        "move" => Ok(selection.ask_for_target(None).await),
        "remove" => selection.remove_all().await,
        _ => Err(Failure::invalid("the form names no action")),
    }
}

impl<'a> Selection<'a> {
    async fn new(call: &'a Call, holder: Holder, folder: &'a VPath, form: Fields) -> Outcome<Selection<'a>> {
        let mut chosen = BTreeSet::new();
        for encoded in form.all(ENTRY) {
            let name = URL_SAFE_NO_PAD.decode(encoded).map_err(|_| Failure::invalid("a name is not in base64"))?;
            chosen.insert(folder.join(path::name(&name)?));
        }
        require(!chosen.is_empty(), "select a file or a folder first")?;

        let turn = call.enter_as(&holder).await?;
        Ok(Selection { call, holder, turn, folder, chosen, form })
    }

    fn session(&self) -> &Session {
        self.turn.session()
    }

    fn folder_page(&self) -> String {
        keep_order(&path::url("/browse", self.folder), &self.call.query)
    }

    /// Moves what it can, and asks again about the rest. A move replaces nothing.
    async fn move_all(&mut self) -> Response {
        let target = match self.target().await {
            Ok(target) => target,
            Err(failure) => return self.ask_for_target(Some(&failure)).await,
        };

        let mut moved = 0;
        let mut first_failure = None;
        for path in std::mem::take(&mut self.chosen) {
            match self.session().rename(&path.absolute(), &target.join(path.name()).absolute()).await {
                Ok(()) => moved += 1,
                Err(error) => {
                    first_failure.get_or_insert(Failure::at(&path, error));
                    self.chosen.insert(path);
                }
            }
        }

        let Some(mut failure) = first_failure else {
            let result = format!("Moved to {}: {}.", path::shown(&target.absolute()), ui::plural(moved, "item"));
            return done(self.call, &result, &self.folder_page());
        };
        failure.text = format!("{moved} moved, {} not moved. {}", self.chosen.len(), failure.text);
        self.ask_for_target(Some(&failure)).await
    }

    async fn target(&self) -> Outcome<VPath> {
        let target = path::from_field(self.folder, self.form.get("to"))?;
        require(target != *self.folder, "they are in that folder already")?;
        let is_inside = path::ancestors(&target).any(|above| self.chosen.contains(&above));
        require(!is_inside, "a folder cannot move into itself")?;

        // The move decides for a folder that the user cannot see.
        match self.session().is_folder(&target.absolute()).await.map_err(Failure::from) {
            Ok(false) => Err(Failure::at(&target, Failure::invalid("that is no folder"))),
            Err(failure) if failure.status == StatusCode::NOT_FOUND => Err(Failure::at(&target, failure)),
            _ => Ok(target),
        }
    }

    async fn ask_for_target(&self, failure: Option<&Failure>) -> Response {
        let hint = "A folder that exists, such as /archive. Nothing in it is replaced.";
        let fields = html! {
            (field(&self.form, "to", "To the folder").hint(hint).autocomplete("off").required().autofocus().suggesting("folders"))
            datalist #folders {
                @for folder in self.nearby_folders().await {
                    @if let Ok(path) = String::from_utf8(folder.absolute()) { option value=(path) {} }
                }
            }
        };
        self.question("Move", fields, failure).await
    }

    /// Returns the folders above this one, and those in it, beside it and in the home.
    async fn nearby_folders(&self) -> BTreeSet<VPath> {
        let mut found = BTreeSet::from_iter(path::ancestors(self.folder));
        let is_folder = |entry: &DirEntry| entry.stat.kind == FileKind::Directory;

        for parent in BTreeSet::from([VPath::root(), self.folder.parent(), self.folder.clone()]) {
            if let Ok(listed) = Folder::read(self.session(), &parent, &Fields::default(), is_folder).await {
                found.extend(listed.rows.iter().map(|entry| parent.join(&entry.name)));
            }
        }

        found.retain(|folder| folder != self.folder && !self.chosen.contains(folder));
        found
    }

    /// Lists all that would go. Fails if a rule keeps any of it, so that no removal stops halfway for that.
    async fn removable(&self) -> Outcome<Tree> {
        let mut tree = Tree::of(self.session(), &self.chosen).await?;

        // A store lists times in whole seconds, so only a stat shows the replacement of a file that has just come.
        let is_listed = |entry: &Entry| entry.kind == FileKind::File && !self.chosen.contains(&entry.path);
        let newest = tree.entries.iter().filter(|entry| is_listed(entry)).map(|entry| entry.modified).max();
        for entry in &mut tree.entries {
            if is_listed(entry) && Some(entry.modified) == newest {
                entry.version = Some(version_digest(&self.session().lstat(&entry.path.absolute()).await?));
            }
        }

        for entry in &tree.entries {
            let needed =
                if entry.kind == FileKind::Directory { Permission::DeleteDirs } else { Permission::DeleteFiles };
            let checked = self.session().check_use(&entry.path.absolute(), needed).await;
            checked.map_err(|error| Failure::at(&entry.path, error))?;
        }
        Ok(tree)
    }

    /// Removes exactly the entries that the question has counted.
    async fn remove_all(&self) -> Outcome {
        let began = (wall_time().0 / 1_000).cast_signed();
        let tree = self.removable().await?;
        if !self.form.has("counted") {
            return Ok(self.ask_before_removal(&tree, None).await);
        }
        if self.form.get("counted") != fingerprint(&tree) {
            let changed =
                Failure::new(StatusCode::CONFLICT, "files have come, gone or changed meanwhile, so nothing is removed");
            return Ok(self.ask_before_removal(&tree, Some(&changed)).await);
        }

        let mut removed = 0;
        let mut first_failure = None;
        for entry in tree.entries.iter().rev() {
            let Err(failure) = self.remove(entry, began).await else {
                removed += 1;
                continue;
            };

            let is_outage = failure.status.is_server_error();
            first_failure.get_or_insert(Failure::at(&entry.path, failure));
            if is_outage {
                break;
            }
        }

        let Some(mut failure) = first_failure else {
            return Ok(done(self.call, &format!("Removed: {}.", count(&tree)), &self.folder_page()));
        };
        failure.text = format!("{removed} removed, {} left. {}", tree.entries.len() - removed, failure.text);
        Err(failure)
    }

    /// Spares a file that was replaced since the removal `began`, in seconds.
    async fn remove(&self, entry: &Entry, began: i64) -> Outcome<()> {
        let absolute = entry.path.absolute();
        if entry.kind == FileKind::Directory {
            return Ok(self.session().remove_dir(&absolute).await?);
        }

        // A store may list other attributes than it gives here, so a difference alone proves no change.
        let now = self.session().lstat(&absolute).await?;
        let is_same_version = entry.version == Some(version_digest(&now));
        if !is_same_version && (now.mtime.0, now.size) != (entry.modified, entry.size) && now.ctime.0 >= began {
            return Err(Failure::new(StatusCode::CONFLICT, "it has changed meanwhile"));
        }
        Ok(self.session().remove(&absolute).await?)
    }

    async fn ask_before_removal(&self, tree: &Tree, failure: Option<&Failure>) -> Response {
        let fields = html! {
            p { "This removes " b { (count(tree)) } " in all. Nothing can be brought back." }
            (ui::hidden([("counted", fingerprint(tree).as_str())]))
        };
        self.question("Remove", fields, failure).await
    }

    async fn question(&self, verb: &str, fields: Html, failure: Option<&Failure>) -> Response {
        let title = format!("{verb} {}", ui::plural(self.chosen.len(), "item"));
        let warning = links::warning(self.call, self.session(), self.chosen.iter()).await;

        let content = html! {
            form.card.narrow.form method="post" action=(form_address(self.call, self.folder)) {
                h1 { (title) }
                (problem(failure)) (csrf(self.call))
                ul {
                    @for path in self.chosen.iter().take(MAX_NAMED) { li { (Icon::Dash) " " (ui::text(path::shown(path.name()))) } }
                    @if self.chosen.len() > MAX_NAMED { li.soft { "and " (self.chosen.len() - MAX_NAMED) " more" } }
                }
                @for path in &self.chosen { (ui::hidden([(ENTRY, URL_SAFE_NO_PAD.encode(path.name()).as_str())])) }
                (ui::hidden([("with", verb.to_lowercase().as_str())]))
                (fields) (warning)
                div.row {
                    button.button.main.danger[verb == "Remove"] { (verb) }
                    a.button href=(self.folder_page()) { "Cancel" }
                }
            }
        };
        with_status(failure, framed(self.call, &self.holder, &title, content))
    }
}

fn count(tree: &Tree) -> String {
    let folders = tree.entries.iter().filter(|entry| entry.kind == FileKind::Directory).count();
    let files = ui::plural(tree.entries.len() - folders, "file");
    if folders == 0 { files } else { format!("{files} and {}", ui::plural(folders, "folder")) }
}

fn fingerprint(tree: &Tree) -> String {
    let mut facts = Vec::new();
    for entry in &tree.entries {
        facts.extend(digest_of(entry.path.as_bytes()));
        facts.extend(entry.version.unwrap_or_default());
    }
    hex::encode(digest_of(&facts))
}
