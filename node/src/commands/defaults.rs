//! `waymark node --print-defaults`: every setting, as a commented file or as JSON.

use serde_json::{Map, Value, json};
use waymark_client::cli::OutputFormat;
use waymark_node::config::{Config, commented_defaults};

pub(super) fn print(output: OutputFormat) {
    match output {
        OutputFormat::Text => print!("{}", commented_defaults()),
        OutputFormat::Json => print_json!(as_json()),
    }
}

/// Lists the settings by `section.key`. A default is in TOML's syntax, as the file takes it.
fn as_json() -> Value {
    let mut all = Map::new();
    for (section, _, settings) in Config::chapters() {
        for setting in settings {
            let about: Vec<&str> = setting.about.iter().map(|line| line.trim()).collect();
            let described = json!({ "default": setting.default, "legal": setting.legal, "about": about.join(" ") });
            all.insert(format!("{section}.{}", setting.key), described);
        }
    }
    Value::Object(all)
}
