//! Checks that each link of a page leads to a file of the tree, and to a heading that it has.

use std::path::{Component, Path, PathBuf};

use crate::source::{Finding, TextFile};

/// Finds the broken links of `page`, which is one of `pages`.
pub(crate) fn check(
    page: &TextFile,
    pages: &[TextFile],
    exists: impl Fn(&Path) -> bool,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (offset, opening) in page.text.match_indices("](") {
        let link = page.text[offset + opening.len()..].split(')').next().unwrap_or_default();
        if link.contains("://") {
            continue;
        }
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let path = resolved(&page.path, file);
        let target = pages.iter().find(|other| Path::new(&other.path) == path);
        let has_anchor = |target: &TextFile| anchors(target).any(|found| found == anchor);
        if !exists(&path) || !(anchor.is_empty() || target.is_some_and(has_anchor)) {
            findings.push(page.finding(offset, format!("the link {link} leads nowhere")));
        }
    }
    findings
}

/// Returns the path, from the root of the tree, of a file that a page names.
fn resolved(page: &str, file: &str) -> PathBuf {
    let mut path = PathBuf::from(page);
    if !file.is_empty() {
        path.pop();
    }
    for part in Path::new(file).components() {
        if part == Component::ParentDir {
            path.pop();
        } else {
            path.push(part);
        }
    }
    path
}

/// Returns the anchors that GitHub gives the headings of a page.
fn anchors(page: &TextFile) -> impl Iterator<Item = String> {
    let headings = page.text.lines().filter(|line| line.starts_with('#'));
    headings.map(|heading| {
        let words = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        words.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_to_a_missing_file_or_heading_is_found() {
        let findings = |link: &str| {
            let pages = [
                TextFile { path: "docs/a.md".to_owned(), text: format!("# Own\n[text]({link})") },
                TextFile { path: "B.md".to_owned(), text: "## A node's disk\n".to_owned() },
            ];
            let exists = |path: &Path| pages.iter().any(|page| Path::new(&page.path) == path);
            check(&pages[0], &pages, exists).len()
        };
        assert_eq!(["#own", "../B.md", "../B.md#a-nodes-disk"].map(findings), [0; 3]);
        assert_eq!(["#other", "B.md", "../B.md#own"].map(findings), [1; 3]);
    }
}
