//! Translates the name and the logo of SFTPGo's web client.

use std::path::{Path, PathBuf};

use flotilla_portal::Logo;

use crate::translate::Translation;
use crate::translate::settings::Settings;

/// SFTPGo looks for its static files here too, if they do not lie beside its configuration.
const SHARED_FOLDERS: [&str; 2] = ["/usr/share/sftpgo", "/usr/local/share/sftpgo"];

/// Takes the first name and the first logo among the listeners, because the portal has only one of each.
pub fn translate(settings: &mut Settings, out: &mut Translation) {
    for binding in settings.items("httpd.bindings") {
        let key = |name: &str| format!("{binding}.branding.web_client.{name}");

        if !out.file.has("portal.title")
            && let Some(title) = settings.text(&key("name")).or_else(|| settings.text(&key("short_name")))
        {
            out.file.set("portal.title", title.trim());
        }

        if !out.file.has("portal.logo_file")
            && let Some(path) = settings.text(&key("logo_path"))
        {
            let file = find_logo(settings, &path);
            take_logo(&key("logo_path"), &file, out);
        }
    }
}

/// `path` begins at the folder of the static files, even if it begins with a slash.
fn find_logo(settings: &mut Settings, path: &str) -> PathBuf {
    let static_files = settings.text("httpd.static_files_path").unwrap_or_else(|| "static".to_owned());
    let below = |folder: &Path| folder.join(&static_files).join(path.trim().trim_start_matches('/'));

    let beside = below(&settings.folder);
    let shared = SHARED_FOLDERS.iter().map(|folder| below(Path::new(folder))).find(|file| file.exists());
    shared.filter(|_| !beside.exists()).unwrap_or(beside)
}

/// A logo that cannot be served is left out, because the node would not start with it.
fn take_logo(key: &str, file: &Path, out: &mut Translation) {
    match Logo::read(file) {
        Ok(_) => out.file.set("portal.logo_file", file.display().to_string()),
        Err(error) => out.note(key, format!("{}: {error}. Name another image in portal.logo_file", file.display())),
    }
}
