//! A schema as a graph, in the keywords of draft 2020-12 whatever its own draft.
//!
//! Annotations are gone, and a `$ref` is an `allOf` of one. A node with `allOf`, `anyOf` or `oneOf`
//! has no other keyword, except that `unevaluated…` may stand beside `allOf`.

use std::collections::{BTreeMap, BTreeSet};

use super::number::JsonNumber;

/// The nodes of the schemas `true` and `false`.
pub(super) const ANYTHING: usize = 0;
pub(super) const NOTHING: usize = 1;

// Types, as the bits of a set.
pub(super) const NULL: u8 = 1;
pub(super) const BOOLEAN: u8 = 2;
pub(super) const INTEGER: u8 = 4;
pub(super) const NUMBER: u8 = INTEGER | 8;
pub(super) const STRING: u8 = 16;
pub(super) const ARRAY: u8 = 32;
pub(super) const OBJECT: u8 = 64;
pub(super) const EVERY_TYPE: u8 = 127;
pub(super) const TYPES: [(&str, u8); 7] = [
    ("null", NULL),
    ("boolean", BOOLEAN),
    ("number", NUMBER),
    ("integer", INTEGER),
    ("string", STRING),
    ("array", ARRAY),
    ("object", OBJECT),
];

pub(super) const COMBINING: [&str; 3] = ["allOf", "anyOf", "oneOf"];
/// The other keywords whose schemas apply to the value itself, and not to its members.
pub(super) const CONDITIONAL: [&str; 5] = ["not", "if", "then", "else", "dependentSchemas"];

pub(super) fn type_names(types: u8) -> Vec<&'static str> {
    let has_fractions = types & NUMBER & !INTEGER != 0;
    let hidden = if has_fractions { INTEGER } else { NUMBER };
    let shown = TYPES.iter().filter(|(_, bits)| types & bits != 0 && *bits != hidden);
    shown.map(|(name, _)| *name).collect()
}

/// The value of a keyword. Schemas are indexes of nodes.
#[derive(Debug)]
pub(super) enum JsonKeyword {
    True,
    Types(u8),
    Number(JsonNumber),
    Pattern(String),
    Names(BTreeSet<String>),
    /// As `JsonTree::comparable` writes them.
    Values(BTreeSet<String>),
    NamesByName(BTreeMap<String, BTreeSet<String>>),
    Schema(usize),
    Schemas(Vec<usize>),
    SchemasByName(BTreeMap<String, usize>),
}

pub(super) type JsonKeywords = Vec<(&'static str, JsonKeyword)>;

impl JsonKeyword {
    pub(super) fn schemas(&self) -> Vec<usize> {
        match self {
            Self::Schema(id) => vec![*id],
            Self::Schemas(ids) => ids.clone(),
            Self::SchemasByName(ids) => ids.values().copied().collect(),
            _ => Vec::new(),
        }
    }

    /// The steps that it takes to read it.
    pub(super) fn weight(&self) -> usize {
        let of_text = |text: &String| 1 + text.len() / 64;
        let of_set = |texts: &BTreeSet<String>| texts.iter().map(of_text).sum::<usize>();
        match self {
            Self::Pattern(text) => of_text(text),
            Self::Names(texts) | Self::Values(texts) => of_set(texts),
            Self::NamesByName(sets) => sets.iter().map(|(k, set)| of_text(k) + of_set(set)).sum(),
            Self::SchemasByName(ids) => ids.keys().map(of_text).sum(),
            Self::Schemas(ids) => ids.len(),
            _ => 0,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct JsonNode {
    pub(super) keywords: JsonKeywords,
    pub(super) has_default: bool,
    /// The node that this one merely stands for.
    alias: Option<usize>,
    types: u8,
    weight: usize,
}

impl JsonNode {
    /// The schemas that apply to the same value as this one.
    fn in_place(&self) -> Vec<usize> {
        let applies = |name| COMBINING.contains(name) || CONDITIONAL.contains(name);
        let keywords = self.keywords.iter().filter(|(name, _)| applies(name));
        keywords.flat_map(|(_, keyword)| keyword.schemas()).collect()
    }
}

#[derive(Debug)]
pub(super) struct JsonGraph {
    nodes: Vec<JsonNode>,
    root: usize,
}

impl JsonGraph {
    /// Fails with a chain of nodes that ends in a circle which consumes no input.
    pub(super) fn new(nodes: Vec<JsonNode>, root: usize) -> Result<Self, Vec<usize>> {
        let (mut is_open, mut is_done) = (vec![false; nodes.len()], vec![false; nodes.len()]);
        let mut graph = Self { nodes, root };
        // The stack is explicit, because a chain of `$ref` may be very long.
        let mut stack: Vec<(usize, Vec<usize>)> = vec![(root, (0..is_open.len()).collect())];
        while let Some((id, rest)) = stack.last_mut() {
            match rest.pop() {
                Some(next) if is_done[next] => {}
                Some(next) if is_open[next] => return Err(stack.iter().map(|s| s.0).collect()),
                Some(next) => {
                    is_open[next] = true;
                    stack.push((next, graph.nodes[next].in_place()));
                }
                None => {
                    is_done[*id] = true;
                    graph.summarise(*id);
                    stack.pop();
                }
            }
        }
        Ok(graph)
    }

    /// Needs the summaries of the schemas that the node combines.
    fn summarise(&mut self, id: usize) {
        let node = &self.nodes[id];
        let (mut types, mut alias) = (EVERY_TYPE, None);
        for (name, keyword) in &node.keywords {
            match keyword {
                JsonKeyword::Types(own) => types &= own,
                JsonKeyword::Schemas(ids) if COMBINING.contains(name) => {
                    let join = |a, b| if *name == "allOf" { a & b } else { a | b };
                    types &= ids.iter().map(|&id| self.nodes[id].types).reduce(join).unwrap_or(0);
                    if let ([only], 1) = (ids.as_slice(), node.keywords.len()) {
                        alias = Some(self.nodes[*only].alias.unwrap_or(*only));
                    }
                }
                _ => {}
            }
        }
        let weight = 1 + node.keywords.iter().map(|(_, keyword)| keyword.weight()).sum::<usize>();
        let inherits = alias.is_some() && self.nodes[node.in_place()[0]].has_default;
        let node = &mut self.nodes[id];
        (node.types, node.alias, node.weight) = (types, alias, weight);
        node.has_default |= inherits;
    }

    pub(super) fn root(&self) -> JsonPart<'_> {
        JsonPart { nodes: &self.nodes, id: ANYTHING }.at(self.root)
    }
}

/// A node that is no alias, and the graph around it.
#[derive(Debug, Clone, Copy)]
pub(super) struct JsonPart<'a> {
    nodes: &'a [JsonNode],
    pub(super) id: usize,
}

impl<'a> JsonPart<'a> {
    /// Another node of the same graph.
    pub(super) fn at(self, id: usize) -> Self {
        Self { id: self.nodes[id].alias.unwrap_or(id), ..self }
    }

    /// Tells the nodes of two graphs apart.
    pub(super) fn address(self) -> usize {
        std::ptr::from_ref(&self.nodes[self.id]).addr()
    }

    pub(super) fn keywords(self) -> &'a JsonKeywords {
        &self.nodes[self.id].keywords
    }

    /// The types that its values can have.
    pub(super) fn types(self) -> u8 {
        self.nodes[self.id].types
    }

    /// The steps that it takes to read its keywords.
    pub(super) fn weight(self) -> usize {
        self.nodes[self.id].weight
    }

    pub(super) fn is_anything(self) -> bool {
        self.keywords().is_empty()
    }

    pub(super) fn has_default_for(self, property: &str) -> bool {
        self.by_name("properties").get(property).is_some_and(|&id| self.nodes[id].has_default)
    }

    pub(super) fn get(self, name: &str) -> Option<&'a JsonKeyword> {
        self.keywords().iter().find(|(other, _)| *other == name).map(|(_, keyword)| keyword)
    }

    pub(super) fn has(self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub(super) fn number(self, name: &str) -> Option<&'a JsonNumber> {
        if let JsonKeyword::Number(number) = self.get(name)? { Some(number) } else { None }
    }

    pub(super) fn pattern(self) -> Option<&'a str> {
        if let JsonKeyword::Pattern(pattern) = self.get("pattern")? { Some(pattern) } else { None }
    }

    pub(super) fn set(self, name: &str) -> Option<&'a BTreeSet<String>> {
        match self.get(name)? {
            JsonKeyword::Names(set) | JsonKeyword::Values(set) => Some(set),
            _ => None,
        }
    }

    pub(super) fn schema(self, name: &str) -> Option<Self> {
        if let JsonKeyword::Schema(id) = self.get(name)? { Some(self.at(*id)) } else { None }
    }

    pub(super) fn list(self, name: &str) -> &'a [usize] {
        if let Some(JsonKeyword::Schemas(ids)) = self.get(name) { ids } else { &[] }
    }

    pub(super) fn by_name(self, name: &str) -> &'a BTreeMap<String, usize> {
        static NONE: BTreeMap<String, usize> = BTreeMap::new();
        if let Some(JsonKeyword::SchemasByName(ids)) = self.get(name) { ids } else { &NONE }
    }

    /// The branches of its `anyOf` or `oneOf`.
    pub(super) fn branches(self) -> &'a [usize] {
        self.list(if self.has("anyOf") { "anyOf" } else { "oneOf" })
    }

    /// The schemas that apply to the same value as this one.
    pub(super) fn in_place(self) -> impl Iterator<Item = Self> {
        self.nodes[self.id].in_place().into_iter().map(move |id| self.at(id))
    }

    /// The schema of the properties that it does not name or match.
    pub(super) fn other_properties(self) -> Self {
        let schema = self.schema("additionalProperties").or(self.schema("unevaluatedProperties"));
        schema.unwrap_or(self.at(ANYTHING))
    }

    /// The schema of the items after its tuple.
    pub(super) fn other_items(self) -> Self {
        self.schema("items").or(self.schema("unevaluatedItems")).unwrap_or(self.at(ANYTHING))
    }
}
