//! Writes any text as TOML. It escapes all that a terminal would act on, so printing the result
//! changes nothing in it.

use waymark_proto::printable::is_unprintable;

/// JSON on one line gets several from this length on.
const LONGEST_LINE: usize = 100;

fn escaped(character: char) -> String {
    match character {
        '\\' | '\n' | '\r' | '\t' => character.escape_default().to_string(),
        _ if is_unprintable(character) => format!("\\u{:04X}", u32::from(character)),
        _ => character.to_string(),
    }
}

pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", String::from_iter(text.chars().map(escaped)).replace('"', "\\\""))
}

pub(super) fn key(name: &str) -> String {
    let is_bare = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if !name.is_empty() && name.bytes().all(is_bare) { name.to_owned() } else { quoted(name) }
}

/// Writes a value without quotes if it is read back the same.
pub(super) fn value(text: &str) -> String {
    let is_number = text.parse().is_ok_and(|number: i64| number.to_string() == text);
    if is_number || ["true", "false"].contains(&text) { text.to_owned() } else { quoted(text) }
}

pub(super) fn list<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    let items = Vec::from_iter(items.into_iter().map(quoted));
    let line = format!("[{}]", items.join(", "));
    if line.len() <= LONGEST_LINE { line } else { format!("[\n  {},\n]", items.join(",\n  ")) }
}

pub(super) fn multi_line(text: &str) -> String {
    let needs_escapes = text.contains(|character| character != '\n' && is_unprintable(character));
    if !needs_escapes && !text.contains("'''") {
        return format!("'''\n{text}'''");
    }
    let lines = text.split('\n').map(|line| String::from_iter(line.chars().map(escaped)));
    format!("\"\"\"\n{}\"\"\"", Vec::from_iter(lines).join("\n").replace("\"\"\"", "\"\"\\\""))
}

/// Indents JSON that a serializer has registered as one long line. Only white space changes, so it
/// stays the same schema.
pub(super) fn indented_json(text: &str) -> Option<String> {
    if text.len() <= LONGEST_LINE || text.trim().contains('\n') {
        return None;
    }
    serde_json::from_str::<serde_json::Value>(text).ok()?;
    let (mut indented, mut depth) = (String::new(), 0_usize);
    let (mut is_in_string, mut is_escaped, mut ends_line) = (false, false, false);
    for character in text.chars() {
        if is_in_string {
            indented.push(character);
            is_in_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if !character.is_whitespace() {
            let (opens, closes) = ("{[".contains(character), "}]".contains(character));
            depth = depth.saturating_sub(closes.into());
            // An empty list or object stays on its line.
            if ends_line != closes {
                indented.extend(["\n", &"  ".repeat(depth)]);
            }
            indented.push(character);
            indented.extend((character == ':').then_some(' '));
            depth += usize::from(opens);
            ends_line = opens || character == ',';
            is_in_string = character == '"';
        }
    }
    indented.push('\n');
    (indented.len() <= waymark_schemas::MAX_TEXT_BYTES).then_some(indented)
}
