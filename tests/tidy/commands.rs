//! Finds suggested commands into which a value is put unquoted. An operator pastes them into a
//! shell, and a tenant may have chosen the value.

use crate::source::{Finding, RustFile, TextFile, whole_words};

/// The files that quote values.
const BUILDERS: [&str; 2] = ["proto/src/suggested_command.rs", "client/console/web/command.js"];
/// Its lines are fixed, and their comments look like the places of values.
const EXAMPLES: &str = "node/src/commands/help/examples.rs";
const PROGRAM: &str = "waymark";
/// What ends a command that no backtick ends.
const ENDS: [&str; 7] = [", ", "; ", ": ", ". ", ")", "\\n", "<"];

/// Checks the string literals of the product.
pub(crate) fn check(file: &RustFile) -> Vec<Finding> {
    if !file.is_product() || BUILDERS.contains(&file.path()) || file.path() == EXAMPLES {
        return Vec::new();
    }
    let is_unquoted = |(at, text): &&(usize, String)| {
        let is_placeholder = text.len() > 1 && text.bytes().all(|byte| byte.is_ascii_uppercase());
        let fills_placeholder = is_placeholder && file.code[..*at].ends_with(".replace(");
        // A command that ends with a space is about to get a value appended.
        let takes_value = |command: &str| command.contains('{') || command.ends_with(' ');
        !file.is_test(*at) && (fills_placeholder || commands(text).any(takes_value))
    };
    let cure = "a value enters a command unquoted: build the command with `SuggestedCommand`";
    file.strings.iter().filter(is_unquoted).map(|(at, _)| file.finding(*at, cure)).collect()
}

/// Checks the console's pages.
pub(crate) fn check_page(file: &TextFile) -> Vec<Finding> {
    if !file.path.starts_with("client/console/web/") || BUILDERS.contains(&file.path.as_str()) {
        return Vec::new();
    }
    let cure = "a value enters a command unquoted: build the command with `command`";
    let (mut findings, mut offset) = (Vec::new(), 0);
    for line in file.text.split_inclusive('\n') {
        if commands(line).any(|command| command.contains("${")) {
            findings.push(file.finding(offset, cure));
        }
        offset += line.len();
    }
    findings
}

/// Returns what follows the program's name in each command of a text.
fn commands(text: &str) -> impl Iterator<Item = &str> {
    whole_words(text, PROGRAM).filter_map(|start| {
        let rest = &text[start + PROGRAM.len()..];
        let ends: &[&str] = if text[..start].ends_with('`') { &[] } else { &ENDS };
        let end = ends.iter().chain(&["`"]).filter_map(|end| rest.find(end)).min();
        rest.starts_with([' ', '{']).then(|| &rest[..end.unwrap_or(rest.len())])
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(code: &str) -> usize {
        check(&RustFile::new("client/core/src/a.rs", code)).len()
    }

    #[test]
    fn a_value_in_a_command_is_found() {
        for code in [
            r#"format!("see: waymark group lag {group}")"#,
            r#"format!("run `waymark recover{options}` there")"#,
            "format!(\"run `waymark acl allow \\\n    {}`\", user)",
            r#""waymark group lag ".to_owned() + group"#,
            r#"advice.replace("GROUP", group)"#,
        ] {
            assert_eq!(found(code), 1, "{code}");
        }
    }

    #[test]
    fn a_value_beside_a_command_is_not_found() {
        for code in [
            r#"format!("`waymark cluster health` names {node}")"#,
            r#"format!("see: waymark group list; {group:?} does not exist")"#,
            r#"format!("waymark: {notice} of waymark-{number}")"#,
        ] {
            assert_eq!(found(code), 0, "{code}");
        }
    }

    #[test]
    fn a_value_in_a_command_of_a_page_is_found() {
        let found = |text: &str| {
            let path = "client/console/web/pages/a.js".to_owned();
            check_page(&TextFile { path, text: text.to_owned() }).len()
        };
        assert_eq!(found("html`<code>waymark group lag ${group}</code>`"), 1);
        assert_eq!(found("html`<code>waymark group list</code> has ${group}`"), 0);
    }
}
