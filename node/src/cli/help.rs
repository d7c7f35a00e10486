//! Groups the commands in `posthouse --help` under headings, which clap does not support itself.

use clap::Command;

/// The headings and their commands, in display order.
const GROUPS: &[(&str, &[&str])] = &[
    (
        "Accounts",
        &[
            "user",
            "group",
            "alias",
            "contact",
            "resource",
            "shared-mailbox",
            "mailing-list",
            "template",
            "leavers",
            "migration",
        ],
    ),
    (
        "Mailboxes",
        &[
            "folder",
            "public-folder",
            "newsgroup",
            "calendar",
            "internet-calendar",
            "delegate",
            "rules",
            "forwards",
            "device",
            "outlook",
        ],
    ),
    (
        "Mail flow",
        &[
            "domain",
            "dns",
            "message",
            "message-removal",
            "resolve",
            "queue",
            "quarantine",
            "spam",
            "antivirus",
            "sender",
            "mail-flow",
            "script",
            "relay",
            "deliverability",
            "tls-policy",
            "etrn",
            "collection",
            "disclaimer",
        ],
    ),
    ("Authentication", &["auth", "token", "source", "directory"]),
    (
        "Data protection",
        &[
            "backup",
            "archive",
            "journaling",
            "retention",
            "recoverable-items",
            "retained-mailbox",
            "export",
        ],
    ),
    ("Cluster", &["cluster", "floating-address", "join", "store"]),
    (
        "Monitoring",
        &[
            "status",
            "alert",
            "performance",
            "statistics",
            "top-addresses",
            "job",
            "check",
            "connection",
            "log",
            "audit",
            "support-bundle",
        ],
    ),
    (
        "System",
        &[
            "run",
            "setup",
            "setting",
            "config",
            "certificate",
            "clock",
            "service",
            "ports",
            "network",
            "http-proxy",
            "address-service",
            "schedule",
            "appearance",
            "notice-language",
            "update",
        ],
    ),
    ("Tools", &["demo", "openapi", "completions", "manual"]),
];

/// Replaces the flat command list in the help of `root` with a grouped one.
pub(super) fn with_grouped_commands(root: Command) -> Command {
    let header = *root.get_styles().get_header();
    let literal = *root.get_styles().get_literal();
    let names = GROUPS.iter().flat_map(|(_, names)| names.iter());
    let width = names.map(|name| name.len()).max().unwrap_or(0);
    let mut lines = Vec::new();
    for (heading, names) in GROUPS {
        lines.push(format!("{header}{heading}:{header:#}"));
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let name = command.get_name();
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            lines.push(format!("  {literal}{name:width$}{literal:#}  {about}"));
        }
        lines.push(String::new());
    }
    lines.push("Run `posthouse help COMMAND` for the details of a command.".to_owned());
    // The list is passed as `before_help`, because clap interprets braces in the template.
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n\
         {{before-help}}{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    root.before_help(lines.join("\n")).help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Arguments;

    #[test]
    fn every_visible_command_is_in_exactly_one_group() {
        let root = Arguments::command();
        let visible = root.get_subcommands().filter(|command| !command.is_hide_set());
        let mut visible: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped: Vec<&str> =
            GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        visible.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, visible);
    }

    #[test]
    fn help_lists_commands_under_headings() {
        let help = with_grouped_commands(Arguments::command()).render_help().to_string();
        for part in ["Usage:", "Accounts:\n  user ", "Manage users", "--json", "Examples:"] {
            assert!(help.contains(part), "{part} is missing in:\n{help}");
        }
        assert!(!help.contains("Commands:"), "{help}");
    }
}
