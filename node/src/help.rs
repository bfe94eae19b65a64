//! The program's help: its commands in groups, and examples for the everyday ones. clap lists commands only flat.

use std::fmt::Write as _;

use clap::Command;

/// Every command is in one group, in the order in which a new user needs them.
const GROUPS: [(&str, &[&str]); 7] = [
    (
        "Files",
        &["put", "get", "ls", "find", "rm", "cp", "mv", "stat", "du", "watch", "set-metadata", "update"],
    ),
    ("Apps", &["bucket", "issuer", "site", "hook"]),
    ("Access and sharing", &["key", "sign", "share", "grant", "whoami", "explain"]),
    ("Undo and backups", &["versions", "trash", "rewind", "expire", "backup", "restore", "mirror"]),
    ("Servers", &["init", "serve", "server", "doctor", "cluster", "disk", "folder"]),
    ("Troubleshooting", &["upload", "outcome"]),
    ("Help", &["completions", "help"]),
];

/// The path of a command, and its examples without the program's name.
const EXAMPLES: [(&str, &[&str]); 18] = [
    ("put", &["put photos/cat.png cat.png", "put photos/trip/ --recursive ./trip"]),
    ("get", &["get photos/cat.png cat.png", "get --recursive photos/trip/ ./trip"]),
    ("ls", &["ls photos/", "ls --recursive photos/trip/"]),
    ("find", &["find photos/ --name 'beach 2026' --sort newest"]),
    ("rm", &["rm photos/cat.png", "rm --recursive photos/trip/"]),
    ("cp", &["cp photos/cat.png photos/pets/cat.png"]),
    ("mv", &["mv photos/cat.png photos/pets/cat.png", "mv --recursive photos/trip/ photos/italy/"]),
    ("sign", &["sign photos/cat.png --expires-in 1d"]),
    (
        "init",
        &["init --acme-domain files.example.com", "init --host a.example.com,b.example.com,c.example.com"],
    ),
    ("serve", &["serve", "serve --config holdfast/node.toml"]),
    ("backup", &["backup /backups/holdfast"]),
    ("restore", &["restore /backups/holdfast --dry-run"]),
    ("bucket set", &["bucket set photos rules.toml --dry-run", "bucket set photos rules.toml"]),
    ("key create", &["key create uploader --bucket photos --expires-in 90d"]),
    ("share create", &["share create photos/cat.png --expires-in 30d"]),
    ("grant create", &["grant create photos/trip/ --email bob@example.com --role editor"]),
    ("site deploy", &["site deploy dist www --domain www.example.com --fallback index.html"]),
    (
        "issuer set",
        &[
            "issuer set --url https://login.example.com --audience web --audience phone",
            "issuer set staff --url https://id.example --audience ops --console --admin groups=ops",
        ],
    ),
];

/// The longest command's name, and two spaces.
const NAME_COLUMNS: usize = 14;

/// The program with its grouped list of commands, and their examples.
pub(crate) fn with_help(program: Command) -> Command {
    let name = program.get_name().to_owned();
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}\nOptions:\n{{options}}\n\n\
         `{name} COMMAND --help` has each command's options.\n",
        command_list(&program)
    );
    EXAMPLES.iter().fold(program.help_template(template), |program, (path, examples)| {
        let lines = String::from_iter(examples.iter().map(|example| format!("  {name} {example}\n")));
        with_examples(program, path, &lines)
    })
}

/// Scripts find a command by its two spaces of indentation, so a group's heading has one.
fn command_list(program: &Command) -> String {
    let mut list = "Commands:\n".to_owned();
    for (at, (heading, names)) in GROUPS.iter().enumerate() {
        let gap = if at == 0 { "" } else { " \n" };
        writeln!(list, "{gap} {heading}").expect("a string takes any text");
        for name in *names {
            let about = program.find_subcommand(name).and_then(Command::get_about).map(ToString::to_string);
            let about = about.unwrap_or_else(|| "Print this message, or the help of a command".to_owned());
            writeln!(list, "  {name:NAME_COLUMNS$}{about}").expect("a string takes any text");
        }
    }
    list
}

fn with_examples(command: Command, path: &str, lines: &str) -> Command {
    if path.is_empty() {
        let rest = command.get_after_help().map(|text| format!("\n{text}")).unwrap_or_default();
        return command.after_help(format!("Examples:\n{lines}{rest}"));
    }
    let (first, below) = path.split_once(' ').unwrap_or((path, ""));
    command.mut_subcommand(first, |subcommand| with_examples(subcommand, below, lines))
}
