//! The files of the pages. They are part of the program, and the pages load nothing else.

use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::HeaderValue;
use http::header::CONTENT_SECURITY_POLICY;
use ring::digest::{SHA256, digest};

use crate::response::{ApiError, ApiResult, HttpResponse, whole};

macro_rules! files {
    ($($path:literal)*) => { &[$(($path, include_str!(concat!("../web/", $path)))),*] };
}

const INDEX: &str = "index.html";
const FILES: &[(&str, &str)] = files! {
    "index.html" "icon.svg" "style.css" "app.js" "api.js" "command.js" "format.js" "html.js"
    "json.js" "poll.js" "router.js" "site.js" "components/basics.js" "components/chart.js"
    "components/cluster-map.js" "components/dialog.js" "components/finder.js" "components/table.js"
    "components/verify.js" "pages/access.js" "pages/acls.js" "pages/limits.js"
    "pages/roles.js" "pages/failed-jobs.js" "pages/group.js" "pages/group-tabs.js"
    "pages/groups.js" "pages/login.js" "pages/messages.js" "pages/nodes.js" "pages/overview.js"
    "pages/produce.js" "pages/record.js" "pages/reset.js" "pages/topic.js" "pages/topic-dialogs.js"
    "pages/topics.js" "pages/mirrors.js" "pages/schemas.js" "pages/subject.js" "difference.js"
    "pages/register-schema.js"
    "pages/search-form.js" "search.js" "pages/share-group.js" "components/settings.js"
    "pages/transactions.js" "pages/audit.js" "sign-on.js" "vendor/hooks.js" "vendor/htm.js" "vendor/preact.js"
};

/// Returns a file. `web_dir` supplies the same files from a disk, for editing them.
pub(crate) async fn file(path: &str, web_dir: Option<&Path>) -> ApiResult<HttpResponse> {
    let wanted = Some(path.trim_start_matches('/')).filter(|it| !it.is_empty()).unwrap_or(INDEX);
    let found = FILES.iter().find(|(name, _)| *name == wanted);
    let (name, built_in) =
        found.ok_or_else(|| ApiError::not_found("the console has no such file"))?;
    let text = match web_dir.map(|dir| dir.join(name)) {
        Some(path) => {
            let read = tokio::fs::read(&path).await;
            read.map_err(|error| ApiError::not_found(format!("{}: {error}", path.display())))?
                .into()
        }
        None => Bytes::from_static(built_in.as_bytes()),
    };
    let content_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    let policy = (*name == INDEX).then(|| policy(&String::from_utf8_lossy(&text)));
    let mut response = whole(content_type, text);
    response.headers_mut().extend(policy.flatten().map(|it| (CONTENT_SECURITY_POLICY, it)));
    Ok(response)
}

/// Allows the console's own files and its import map, and nothing that turns text into code.
fn policy(index: &str) -> Option<HeaderValue> {
    let (import_map, _) =
        index.split_once(r#"<script type="importmap">"#)?.1.split_once("</script>")?;
    let hash = STANDARD.encode(digest(&SHA256, import_map.as_bytes()));
    let policy = format!(
        "default-src 'none'; script-src 'self' 'sha256-{hash}'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
    );
    policy.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_file_of_the_pages_is_served() {
        let web = Path::new(env!("CARGO_MANIFEST_DIR")).join("web");
        for folder in ["", "components", "pages", "vendor"] {
            for entry in std::fs::read_dir(web.join(folder)).unwrap().map(Result::unwrap) {
                let name = entry.path().strip_prefix(&web).unwrap().display().to_string();
                let is_served =
                    [".js", ".css", ".html", ".svg"].iter().any(|end| name.ends_with(end));
                assert_eq!(FILES.iter().any(|(path, _)| *path == name), is_served, "{name}");
            }
        }
    }

    #[test]
    fn the_vendored_libraries_are_the_published_files() {
        let listed = include_str!("../web/vendor/README.md");
        for (name, text) in FILES.iter().filter(|(name, _)| name.starts_with("vendor/")) {
            let hash = STANDARD.encode(digest(&SHA256, text.as_bytes()));
            assert!(listed.contains(&hash), "{name} has the digest {hash}");
        }
    }
}
