//! The progress bar of `produce`.

use std::io::IsTerminal as _;

use indicatif::{ProgressBar, ProgressStyle};

/// Creates a progress bar, hidden unless standard error is a terminal and the input size is known.
/// A bar would disturb typed input.
pub(super) fn progress(size: Option<u64>) -> ProgressBar {
    let Some(size) = size.filter(|_| std::io::stderr().is_terminal()) else {
        return ProgressBar::hidden();
    };
    let bar = ProgressBar::new(size);
    let template = "{bar:30} {bytes}/{total_bytes} {bytes_per_sec} {msg}";
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar
}
