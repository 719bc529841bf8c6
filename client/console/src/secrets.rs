//! The random texts by which the console knows a browser, and the cookies that bring them back.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use http::header::COOKIE;
use subtle::ConstantTimeEq as _;
use waymark_proto::secret::random_bytes;

/// No secret of a login is taken for longer.
pub(crate) const LOGIN_TIME: Duration = Duration::from_secs(12 * 3600);

pub(crate) fn random_secret() -> String {
    URL_SAFE_NO_PAD.encode(random_bytes::<32>())
}

pub(crate) fn is_same(secret: &str, given: &str) -> bool {
    secret.as_bytes().ct_eq(given.as_bytes()).into()
}

/// Returns the values of the cookies of this name, that of the longest path first.
pub(crate) fn cookie_values<'a>(
    headers: &'a HeaderMap,
    name: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    // Another program on the same host may have set a cookie that is no text.
    let cookies = headers.get_all(COOKIE).iter().map(http::HeaderValue::as_bytes);
    let cookies = cookies.flat_map(|line| line.split(|byte| *byte == b';'));
    let pairs = cookies.filter_map(|cookie| str::from_utf8(cookie).ok()?.trim().split_once('='));
    let name = name.to_owned();
    pairs.filter(move |(own, _)| *own == name).map(|(_, value)| value)
}
