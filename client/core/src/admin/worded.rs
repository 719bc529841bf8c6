//! Enums like the protocol's, with a word for each value.

/// Defines an enum like the protocol's of the same name, with the word for each value.
macro_rules! worded {
    ($(#[$about:meta])* $name:ident { $($(#[$doc:meta])* $value:ident = $word:literal,)* }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize), serde(rename_all = "kebab-case"))]
        #[non_exhaustive]
        pub enum $name {
            $($(#[$doc])* $value,)*
            /// A newer node has sent a value that this client does not know.
            Unknown,
        }

        impl $name {
            fn read(value: wire::$name) -> Self {
                match value {
                    $(wire::$name::$value => Self::$value,)*
                    wire::$name::Unspecified => Self::Unknown,
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self {
                    $(Self::$value => $word,)*
                    Self::Unknown => "unknown",
                })
            }
        }
    };
}

pub(super) use worded;

/// Reads a number that the protocol has as a signed one.
pub(super) fn unsigned(value: i64) -> u64 {
    value.try_into().unwrap_or(0)
}
