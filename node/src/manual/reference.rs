//! The book's reference of commands: the help of every command, as one Markdown page.

use std::path::Path;

use anyhow::{Context, Result};
use clap::Command;

use super::TASKS;

/// The columns that fit the book's page.
const WIDTH: usize = 84;

/// Writes or replaces the page in `folder`.
pub fn write(program: Command, folder: &Path) -> Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;

    let file = folder.join("commands.md");
    std::fs::write(&file, render(&program)).with_context(|| format!("writing {}", file.display()))
}

fn render(program: &Command) -> String {
    let mut index = String::new();
    let mut sections = String::new();
    for (task, names) in TASKS {
        let mut links = Vec::new();
        for command in names.split(' ').filter_map(|name| program.find_subcommand(name)) {
            let name = command.get_name();
            links.push(format!("[{name}](#flotilla-{name})"));
            sections += &section(command, "flotilla", "##");
        }
        index += &format!("- **{task}:** {}\n", links.join(", "));
    }

    let common_options = help(program.clone().help_template("{options}"));
    format!(
        "# Commands\nThis page has the `--help` of every command.\n\n{index}\n\
         ## Common options\nThese options choose the node and the credentials of an admin command.\n\
         {common_options}{sections}"
    )
}

/// Renders a command and those below it. `parent` is what one types before the command's name.
fn section(command: &Command, parent: &str, heading_mark: &str) -> String {
    let name = format!("{parent} {}", command.get_name());
    let mut text = format!("\n{heading_mark} {name}\n{}", help(command.clone().bin_name(&name)));

    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        text += &section(inner, &name, "###");
    }
    text
}

fn help(command: Command) -> String {
    // The page must not show the environment of whoever builds it.
    let command = command.mut_args(|argument| {
        let takes_values = argument.get_action().takes_values();
        argument.hide_env_values(takes_values)
    });
    let text = command.disable_help_subcommand(true).disable_help_flag(true).term_width(WIDTH).render_long_help();

    format!("```text\n{}\n```\n", text.to_string().trim_end())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn assert_listed(page: &str, parent: &Command, typed: &str) {
        for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
            let name = format!("{typed} {}", command.get_name());
            let (_, rest) = page.split_once(&format!("# {name}\n")).expect(&name);
            let (section, _) = rest.split_once("\n```\n").expect(&name);

            let arguments = command.get_arguments().filter(|argument| !argument.is_hide_set());
            for flag in arguments.filter_map(|argument| argument.get_long()) {
                assert!(section.contains(&format!("--{flag}")), "{name} lacks --{flag}");
            }
            assert_listed(page, command, &name);
        }
    }

    #[test]
    fn every_flag_stands_under_its_command() {
        let program = crate::Arguments::command();
        let page = render(&program);

        assert_listed(&page, &program, "flotilla");
        assert!(page.contains("--copy-to"));
        assert!(page.contains("[env: FLOTILLA_ENDPOINT]"));
    }
}
