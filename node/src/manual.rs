//! The overview screen, and the shell completions and man pages generated from the command definitions.

pub mod reference;

use std::io::IsTerminal;
use std::path::Path;

use anyhow::{Context, Result};
use clap::Command;
use clap_complete::Shell;

/// The overview that `flotilla` prints when run without arguments.
pub const FIRST_SCREEN: &str = "\
Flotilla: SFTP that survives its servers.

Try it
  flotilla dev                     runs three local nodes with a demo user, and shows how to connect

Run it
  flotilla init                    creates a cluster, with this machine as its first node
  flotilla init --from FILE        does so with the settings of SFTPGo, sftp-cloudfs or Tahoe-LAFS
  flotilla join - --peer ADDRESS   joins a cluster, with a token from standard input
  flotilla config check            validates a node's configuration
  flotilla serve                   runs a node
  flotilla probe --help            checks a deployment as a partner meets it

Administer it (FLOTILLA_ENDPOINT, FLOTILLA_TOKEN or --token-file)
  flotilla cluster status          shows the nodes, the leader and their log positions
  flotilla user add NAME           creates a user; see also group, folder, role
  flotilla import --help           imports another server's users, with their passwords
  flotilla session list            lists the sessions on all nodes
  flotilla quota show NAME         shows a user's limits and usage
  flotilla move --help             moves a user's files to another storage
  flotilla admin add NAME          creates an admin; see also token, api-key
  flotilla events --follow         prints events as they happen
  flotilla token reset --data D    replaces a lost admin token; run it on a node

  flotilla --help                  lists all commands
  flotilla completions bash        prints shell completions; `flotilla man DIR` writes man pages
";

/// The headings of `--help`, each with its commands.
const TASKS: [(&str, &str); 7] = [
    ("Partners and their access", "user group folder role directory sign-on authority import"),
    ("What happens", "session login ban events"),
    ("Files and limits", "quota transfer-quota retention upload link move action automation"),
    ("Admins", "admin token api-key"),
    ("The cluster", "cluster ping probe host-key backup"),
    ("This machine", "dev init join serve subsystem config decrypt"),
    ("Reference", "completions man openapi"),
];

/// Makes `--help` list the commands by task, and wrap only on a terminal.
pub fn with_grouped_help(command: Command) -> Command {
    let is_terminal = std::io::stdout().is_terminal();
    let command = if is_terminal { command } else { command.term_width(0) };
    let list = |(heading, names): (&'static str, &str)| {
        let listed = names.split(' ').filter_map(|name| command.find_subcommand(name)).zip(0..).map(|(one, order)| {
            let brief = Command::new(one.get_name().to_owned()).about(one.get_about().cloned().unwrap_or_default());
            brief.visible_aliases(Vec::from_iter(one.get_visible_aliases().map(str::to_owned))).display_order(order)
        });
        let group = Command::new("flotilla").subcommands(listed).disable_help_subcommand(true);
        let group = if is_terminal { group } else { group.term_width(0) };
        format!("{heading}:\n{}\n", group.help_template("{subcommands}").render_help())
    };
    let lists = String::from_iter(TASKS.map(list));
    command
        .help_template(format!("{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{lists}Options:\n{{options}}"))
}

/// Writes a shell's completions to stdout. Ignores a broken pipe.
pub fn completions(mut command: Command, shell: Shell) {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "flotilla", &mut script);
    let _ = std::io::Write::write_all(&mut std::io::stdout(), &script);
}

/// Writes or replaces a man page for the program and each command, such as `flotilla-user-add.1`. Returns their number.
pub fn pages(command: Command, folder: &Path) -> Result<usize> {
    std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    let mut command = command.disable_help_subcommand(true);
    command.build();
    page(&command, "flotilla", folder)
}

fn page(command: &Command, name: &str, folder: &Path) -> Result<usize> {
    let mut text = Vec::new();
    clap_mangen::Man::new(command.clone()).title(name).render(&mut text)?;
    let file = folder.join(format!("{name}.1"));
    std::fs::write(&file, text).with_context(|| format!("writing {}", file.display()))?;
    let mut pages = 1;
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        pages += page(inner, &format!("{name}-{}", inner.get_name()), folder)?;
    }
    Ok(pages)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn every_command_of_the_first_screen_is_one() {
        let words = |line: &str| -> Vec<String> { line.split_whitespace().skip(1).map(str::to_owned).collect() };
        let lines: Vec<&str> =
            FIRST_SCREEN.lines().map(str::trim).filter(|line| line.starts_with("flotilla ")).collect();
        assert!(lines.len() > 8);
        for line in lines {
            let mut command = crate::Arguments::command();
            for word in words(line) {
                let Some(inner) = command.find_subcommand(&word) else { break };
                command = inner.clone();
            }
            assert!(line.contains("--help") || command.get_name() != "flotilla", "{line}");
        }
    }

    #[test]
    fn the_help_lists_every_command_under_one_task() {
        let help = with_grouped_help(crate::Arguments::command()).render_help().to_string();
        for command in crate::Arguments::command().get_subcommands() {
            assert_eq!(
                help.matches(&format!("\n  {} ", command.get_name())).count(),
                1,
                "{}: {help}",
                command.get_name()
            );
        }
    }

    #[test]
    fn every_option_says_what_it_is_for() {
        fn silent(command: &Command, name: &str, found: &mut Vec<String>) {
            let options = command.get_arguments().filter(|option| option.get_long().is_some() && !option.is_hide_set());
            let mute = options.filter(|option| option.get_help().is_none());
            found.extend(mute.map(|option| format!("{name} --{}", option.get_id())));
            command.get_subcommands().for_each(|inner| silent(inner, &format!("{name} {}", inner.get_name()), found));
        }
        let mut found = Vec::new();
        silent(&crate::Arguments::command(), "flotilla", &mut found);
        assert_eq!(found, Vec::<String>::new());
    }

    #[test]
    fn every_example_in_the_help_is_a_valid_command_line() {
        fn examples(command: &Command) -> Vec<String> {
            let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();
            text.lines().skip(1).map(str::to_owned).chain(command.get_subcommands().flat_map(examples)).collect()
        }
        let examples = examples(&crate::Arguments::command());
        assert!(examples.len() >= 10, "{examples:?}");
        for example in examples {
            let parsed = crate::Arguments::command().try_get_matches_from(example.split_whitespace());
            assert!(parsed.is_ok(), "{example}: {parsed:?}");
        }
    }

    #[test]
    fn man_pages_and_completions_name_the_verbs() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let pages = super::pages(crate::Arguments::command(), folder.path()).expect("written");
        assert!(pages > 40, "{pages}");
        let page = std::fs::read_to_string(folder.path().join("flotilla-user-add.1")).expect("a page");
        assert!(page.contains("max\\-sessions"), "{page}");
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut crate::Arguments::command(), "flotilla", &mut script);
            assert!(String::from_utf8_lossy(&script).contains("api-key"), "{shell}");
        }
    }
}
