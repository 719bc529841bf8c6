//! The option `--profile`: a file of client settings, and the only way to give a command a
//! password.

use std::ffi::OsString;
use std::path::Path;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};
use waymark_proto::local_path::url_refusal;

use super::exit::Failure;
use super::global::GlobalOptions;
use super::input::read_text_file;
use crate::config::is_path;

const PROFILE: &str = "profile";
const PASSWORD: &str = "sasl.password";
const BOOTSTRAP: &str = "bootstrap.servers";

pub(super) fn option() -> Arg {
    Arg::new(PROFILE)
        .long(PROFILE)
        .global(true)
        .env("WAYMARK_PROFILE")
        .value_name("FILE")
        .value_parser(clap::value_parser!(OsString))
        .help("File with a line KEY=VALUE for each setting of TLS and of the credential")
}

/// Puts the profile's settings below those of the command line.
pub(super) fn apply(global: &mut GlobalOptions, given: &ArgMatches) -> Result<(), Failure> {
    if global.settings.iter().any(|(key, _)| key == PASSWORD) {
        let why = "every user of this machine can read a command's arguments";
        return Err(Failure::unusable(format!(
            "{why}: put {PASSWORD} into a file, and give --profile FILE"
        )));
    }
    // A shell or a container often sets a variable to nothing.
    let path = given.get_one::<OsString>(PROFILE).filter(|path| !path.is_empty());
    let Some(path) = path.map(Path::new) else { return Ok(()) };
    let mut settings = settings(&read_text_file(path)?, path)?;
    if given.value_source("bootstrap") != Some(ValueSource::DefaultValue) {
        settings.retain(|(key, _)| key != BOOTSTRAP);
    }
    global.settings.splice(..0, settings);
    Ok(())
}

/// Reads the lines of a profile. No error quotes one, for it may hold a password.
fn settings(text: &str, path: &Path) -> Result<Vec<(String, String)>, Failure> {
    let text = text.replace("\r\n", "\n");
    let lines = (1..).zip(text.split(['\n', '\r']).map(str::trim));
    let is_key = |key: &str| {
        key.contains('.')
            && key.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '.')
    };
    let setting = |(number, line): (usize, &str)| {
        let pair = line.split_once('=').map(|(key, value)| (key.trim(), value.trim()));
        let (key, value) = pair.filter(|(key, _)| is_key(key)).ok_or_else(|| {
            Failure::unusable(format!(
                "{}: line {number} is not KEY=VALUE, such as sasl.username=billing",
                path.display()
            ))
        })?;
        // A profile and its files can be copied together.
        let is_file = is_path(key) && url_refusal(value).is_none();
        let beside = path.parent().filter(|_| is_file).map(|folder| folder.join(value));
        Ok((key.to_owned(), beside.map_or_else(|| value.to_owned(), |it| it.display().to_string())))
    };
    lines
        .filter(|(_, line)| !line.is_empty() && !line.starts_with(['#', '!']))
        .map(setting)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_finds_its_files_beside_it_and_an_error_quotes_no_line() {
        let path = Path::new("/etc/app/profile");
        let read =
            settings("# ours\r\nssl.ca.location = ca.crt\r\n\r\nsasl.password=a=b#c\r\n", path)
                .unwrap();
        let read: Vec<&str> = read.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!(read, ["/etc/app/ca.crt", "a=b#c"]);
        let why =
            settings("sasl.username=a\nsasl.password: hunter=2", path).unwrap_err().to_string();
        assert!(why.contains("line 2") && !why.contains("hunter"), "{why}");
    }
}
