//! Says what an import of schemas has reached, at its end or after a failure.

use waymark_client::RegistryMode;

/// What an import has changed so far.
#[derive(Debug, Default)]
pub(super) struct ImportProgress {
    pub(super) has_begun: bool,
    pub(super) versions: usize,
    pub(super) settings: usize,
}

impl ImportProgress {
    pub(super) fn clause(&self) -> Option<String> {
        let Self { has_begun, versions, settings } = *self;
        let copied = format!("it has copied {versions} versions and {settings} settings");
        match has_begun {
            true => Some(format!("{copied}, left this registry in the mode IMPORT")),
            false => (settings > 0).then_some(copied),
        }
    }
}

/// `has_own` is whether this registry has versions that the other lacks.
pub(super) fn verdict(is_copied: bool, has_own: bool, mode: Option<RegistryMode>) -> String {
    let compared = match (is_copied, has_own) {
        (false, _) => "They differ",
        (true, true) => "All of them are here, beside subjects that the other lacks",
        (true, false) => "Both have the same",
    };
    let next = match (is_copied, mode) {
        (true, Some(RegistryMode::Import)) => {
            ". Once nothing registers there any more, repeat this with --finish."
        }
        (true, Some(RegistryMode::ReadOnly)) => ", and this registry has the mode READONLY.",
        (true, _) => ", and this registry takes registrations.",
        (false, Some(RegistryMode::Import)) => {
            ". To take registrations nevertheless: waymark schema set --mode default"
        }
        (false, _) => ".",
    };
    [compared, next].concat()
}
