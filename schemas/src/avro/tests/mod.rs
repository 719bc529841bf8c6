//! Tests Avro through `AvroSchema`. Quotes in their JSON are single, to be readable.

mod bad_input;
mod compatibility;
mod records;
mod schemas;
mod unions;

use super::AvroSchema;
use crate::model::{Incompatibility, Referenced, SchemaResult, Sides};

const SIDES: Sides<'_> = Sides { reader: "the new schema", writer: "version 3" };

/// Has every type, and every attribute that means something.
const ORDER: &str = "{'type':'record','name':'Order','namespace':'shop','doc':'An order','fields':[
  {'name':'id','type':'long','order':'descending'},
  {'name':'paid','type':'boolean','default':false,'aliases':['settled','done']},
  {'name':'count','type':{'type':'int'},'default':1,'pii':{'b':[1.50,2e3],'a':null}},
  {'name':'weight','type':'float','default':0.5},
  {'name':'score','type':'double','default':'NaN'},
  {'name':'note','type':['null','string'],'default':null,'doc':'Says \\'why\\'\\n'},
  {'name':'state','default':'NEW',
   'type':{'type':'enum','name':'State','symbols':['NEW','SENT'],'default':'NEW'}},
  {'name':'hash','default':'\\u00ff\\u0000',
   'type':{'type':'fixed','name':'sums.Hash','size':2,'aliases':['Sum','.Old']}},
  {'name':'price','default':'\\u0001',
   'type':{'type':'bytes','logicalType':'decimal','precision':9,'scale':2}},
  {'name':'tags','type':{'type':'map','values':'bytes'},'default':{}},
  {'name':'parts','type':{'type':'array','items':'Order'},'default':[]}]}";

fn json(text: &str) -> String {
    text.replace('\'', "\"")
}

fn parse_with(text: &str, references: &[&str]) -> SchemaResult<AvroSchema> {
    let texts: Vec<_> = references.iter().map(|text| json(text)).collect();
    let references: Vec<_> = texts.iter().map(|text| Referenced { name: "other", text }).collect();
    AvroSchema::parse(&json(text), &references)
}

fn schema(text: &str) -> AvroSchema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// Returns a record whose fields are each given as a name, a space, and the rest from the type on.
fn record(name: &str, fields: &[&str]) -> String {
    let field = |field: &&str| {
        let (name, rest) = field.split_once(' ').unwrap();
        format!("{{'name':'{name}','type':{rest}}}")
    };
    let fields: Vec<_> = fields.iter().map(field).collect();
    format!("{{'type':'record','name':'{name}','fields':[{}]}}", fields.join(","))
}

fn flaws(reader: &str, writer: &str) -> Vec<Incompatibility> {
    schema(reader).incompatibilities(&schema(writer), SIDES).unwrap()
}

#[track_caller]
fn assert_fails<T>(outcome: SchemaResult<T>, expected: &str) {
    let error = outcome.err().unwrap_or_else(|| panic!("no error with {expected}")).to_string();
    assert!(error.contains(expected), "{error} lacks {expected}");
}
