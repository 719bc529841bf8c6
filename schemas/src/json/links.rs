//! Resolves `$ref` among the documents at hand. A URL is only ever a name.

use std::collections::HashMap;

use percent_encoding::percent_decode_str;
use url::Url;

use super::text::{JsonKind, JsonTree};
use crate::model::MAX_TOTAL_BYTES;

/// The base of documents that have no absolute name.
const BASE: &str = "schema:///";
/// The most bytes of all URLs that are built, since each repeats its base.
const MAX_URL_BYTES: usize = 4 * MAX_TOTAL_BYTES;

/// Where a schema stands.
#[derive(Debug, Clone, Copy)]
pub(super) struct JsonScope {
    pub(super) document: usize,
    /// 4, 6, 7, 2019 or 2020.
    pub(super) draft: u16,
    resource: usize,
}

/// A schema and its scope.
type JsonFound<'a> = (JsonScope, &'a JsonTree<'a>);

#[derive(Default)]
pub(super) struct JsonLinks<'a> {
    /// Each document, and each schema with an `$id`.
    resources: Vec<(Url, JsonFound<'a>)>,
    /// The name and the resource of each document. The last is the schema itself.
    documents: Vec<(&'a str, usize)>,
    by_url: HashMap<Url, usize>,
    anchors: HashMap<(usize, &'a str), JsonFound<'a>>,
    url_bytes: usize,
}

impl<'a> JsonLinks<'a> {
    pub(super) fn add_document(
        &mut self,
        name: &'a str,
        tree: &'a JsonTree<'a>,
    ) -> Result<JsonScope, &'static str> {
        let draft = draft_of(tree)?.unwrap_or(7);
        let base = Url::parse(BASE).map_err(|_| "has no base")?;
        let url = base.join(name).unwrap_or(base);
        let scope = JsonScope { document: self.documents.len(), draft, resource: 0 };
        let scope = self.add_resource(url, scope, tree);
        self.documents.push((name, scope.resource));
        Ok(scope)
    }

    fn add_resource(
        &mut self,
        mut url: Url,
        outer: JsonScope,
        tree: &'a JsonTree<'a>,
    ) -> JsonScope {
        let scope = JsonScope { resource: self.resources.len(), ..outer };
        url.set_fragment(None);
        self.by_url.insert(url.clone(), scope.resource);
        self.resources.push((url, (scope, tree)));
        scope
    }

    fn join(&mut self, scope: JsonScope, relative: &str) -> Result<Option<Url>, &'static str> {
        let base = &self.resources[scope.resource].0;
        self.url_bytes += base.as_str().len() + relative.len();
        if self.url_bytes > MAX_URL_BYTES {
            return Err("makes the URLs of this schema too long: shorten its `$id`");
        }
        Ok(base.join(relative).ok())
    }

    /// Notes the `$id` and the anchors of a schema, and returns the scope within it.
    pub(super) fn enter(
        &mut self,
        mut scope: JsonScope,
        tree: &'a JsonTree<'a>,
    ) -> Result<JsonScope, &'static str> {
        let is_root = std::ptr::eq(tree, self.resources[scope.resource].1.1);
        let is_ignored = scope.draft <= 7 && !is_root && tree.get("$ref").is_some();
        let id = tree.get(if scope.draft == 4 { "id" } else { "$id" }).filter(|_| !is_ignored);
        let id = id.map_or(Some(""), JsonTree::text).ok_or("the id must be a string")?;
        let (relative, fragment) = id.split_once('#').unwrap_or((id, ""));
        if !relative.is_empty()
            && let Some(url) = self.join(scope, relative)?
        {
            scope.draft = draft_of(tree)?.unwrap_or(scope.draft);
            if is_root {
                self.by_url.insert(url.clone(), scope.resource);
                self.resources[scope.resource].0 = url;
            } else {
                scope = self.add_resource(url, scope, tree);
            }
        }
        let anchors = ["$anchor", "$dynamicAnchor"].map(|name| tree.get(name)?.text());
        for anchor in anchors.into_iter().flatten().chain([fragment]).filter(|a| !a.is_empty()) {
            self.anchors.insert((scope.resource, anchor), (scope, tree));
        }
        Ok(scope)
    }

    /// The schema that `target` names, or the rest of a sentence that says why there is none.
    pub(super) fn resolve(
        &mut self,
        scope: JsonScope,
        keyword: &str,
        target: &str,
    ) -> Result<JsonFound<'a>, &'static str> {
        let (relative, fragment) = target.split_once('#').unwrap_or((target, ""));
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        let found = if relative.is_empty() {
            // Many generators give every schema an `$id`, and yet point from the document's root.
            let document = self.documents[scope.document].1;
            self.find(scope.resource, &fragment).or_else(|| self.find(document, &fragment))
        } else {
            let resource = self.resource(scope, relative)?.ok_or(
                "is not in this schema, and nothing is fetched from a URL or a file: register \
                 that schema, and list it as a reference with this name",
            )?;
            self.find(resource, &fragment)
        };
        let found = found.ok_or("points to nothing")?;
        // The outermost dynamic anchor wins. Only that of the root is the same on every way.
        let is_dynamic = |(_, tree): &JsonFound<'_>| match keyword {
            "$recursiveRef" => tree.get("$recursiveAnchor").is_some_and(JsonTree::is_true),
            "$dynamicRef" => tree.get("$dynamicAnchor").and_then(JsonTree::text) == Some(&fragment),
            _ => false,
        };
        let root = self.documents.last().filter(|_| is_dynamic(&found));
        Ok(root.and_then(|root| self.find(root.1, &fragment)).filter(is_dynamic).unwrap_or(found))
    }

    /// Of references with one name the last counts, since it is the nearest to the schema.
    fn resource(&mut self, scope: JsonScope, name: &str) -> Result<Option<usize>, &'static str> {
        if let Some((_, resource)) = self.documents.iter().rfind(|(other, _)| *other == name) {
            return Ok(Some(*resource));
        }
        let Some(url) = self.join(scope, name)? else { return Ok(None) };
        if let Some(resource) = self.by_url.get(&url) {
            return Ok(Some(*resource));
        }
        // The name of a reference may be relative to `$id` as well.
        for (other, resource) in self.documents.clone().into_iter().rev() {
            if !other.is_empty() && self.join(scope, other)?.as_ref() == Some(&url) {
                self.by_url.insert(url, resource);
                return Ok(Some(resource));
            }
        }
        Ok(None)
    }

    /// Follows a JSON pointer or an anchor.
    fn find(&self, resource: usize, fragment: &str) -> Option<JsonFound<'a>> {
        if !fragment.is_empty() && !fragment.starts_with('/') {
            return self.anchors.get(&(resource, fragment)).copied();
        }
        let (scope, mut tree) = self.resources[resource].1;
        for step in fragment.split('/').skip(1) {
            tree = match &tree.kind {
                JsonKind::List(items) => items.get(step.parse::<usize>().ok()?)?,
                _ => tree.get(&step.replace("~1", "/").replace("~0", "~"))?,
            };
        }
        Some((scope, tree))
    }
}

/// None without `$schema`, and for a dialect of the user's own, which is not fetched.
fn draft_of(tree: &JsonTree<'_>) -> Result<Option<u16>, &'static str> {
    let url = tree.get("$schema").and_then(JsonTree::text).unwrap_or_default();
    let Some((_, rest)) = url.split_once("//json-schema.org/draft") else { return Ok(None) };
    let drafts = [("-04/", 4), ("-06/", 6), ("-07/", 7), ("/2019-09/", 2019), ("/2020-12/", 2020)];
    let draft = drafts.iter().find(|(name, _)| rest.starts_with(name));
    Ok(Some(draft.ok_or("`$schema` must name draft 4, 6, 7, 2019-09 or 2020-12")?.1))
}
