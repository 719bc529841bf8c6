//! Finds the route of a method and a path.

use http::StatusCode;
use percent_encoding::percent_decode_str;
use serde_json::json;
use waymark_proto::schemas::SchemaType;

use crate::errors::RestError;
use crate::request::{Answered, RestCall, subject};
use crate::schemas::{guid, id};

/// Splits a path before it decodes it, because a subject may have slashes.
fn segments(path: &str) -> Answered<Vec<String>> {
    let decode = |segment| percent_decode_str(segment).decode_utf8().map(String::from);
    let each = path.split('/').filter(|segment| !segment.is_empty()).map(decode);
    each.collect::<Result<_, _>>()
        .map_err(|_| RestError::new(StatusCode::BAD_REQUEST, "the path is not UTF-8"))
}

fn not_found() -> RestError {
    RestError::new(StatusCode::NOT_FOUND, "HTTP 404 Not Found: docs/schemas.md lists the routes")
}

/// Returns the body of the response.
pub(crate) async fn answer(call: &RestCall<'_>, method: &str, path: &str) -> Answered<String> {
    let segments = segments(path)?;
    let segments = Vec::from_iter(segments.iter().map(String::as_str));
    let json = match (method, &segments[..]) {
        ("GET", ["schemas", "ids", number, "schema"]) => {
            return call.get_schema_text(id(number)?).await;
        }
        ("GET", ["subjects", name, "versions", number, "schema"]) => {
            return call.text_of(&call.version_of(subject(name)?, number).await?.schema).await;
        }
        ("GET", ["schemas"]) => return call.list_schemas().await,
        ("GET", []) => json!({}),
        ("GET", ["contexts"]) => json!(["."]),
        ("GET", ["schemas", rest @ ..]) => of_schemas(call, rest).await?,
        ("GET", ["subjects"]) => call.list_subjects().await?,
        (_, ["subjects", name, rest @ ..]) => {
            of_subject(call, method, subject(name)?, rest).await?
        }
        ("POST", ["compatibility", "subjects", name, "versions", number @ ..])
            if number.len() < 2 =>
        {
            call.check(subject(name)?, number.first().copied()).await?
        }
        (_, [setting]) => of_setting(call, method, setting, "").await?,
        (_, [setting, name]) => of_setting(call, method, setting, subject(name)?).await?,
        _ => return Err(not_found()),
    };
    Ok(json.to_string())
}

async fn of_schemas(call: &RestCall<'_>, path: &[&str]) -> Answered {
    match path {
        ["types"] => Ok(SchemaType::ALL.iter().map(|one| one.name()).collect()),
        ["ids", number] => call.get_schema(id(number)?).await,
        ["guids", text] => call.get_schema(guid(text)?).await,
        ["ids", number, "subjects"] => call.get_schema_subjects(id(number)?).await,
        ["ids", number, "versions"] => call.get_schema_versions(id(number)?).await,
        _ => Err(not_found()),
    }
}

async fn of_subject(call: &RestCall<'_>, method: &str, name: &str, path: &[&str]) -> Answered {
    match (method, path) {
        ("POST", []) => call.look_up(name).await,
        ("DELETE", []) => call.delete_subject(name).await,
        ("GET", ["metadata"]) => call.version_with_properties(name).await,
        ("GET", ["versions"]) => call.list_versions(name).await,
        ("POST", ["versions"]) => call.register(name).await,
        ("GET", ["versions", number]) => {
            call.version_json(&call.version_of(name, number).await?).await
        }
        ("DELETE", ["versions", number]) => call.delete_version(name, number).await,
        ("GET", ["versions", number, "referencedby"]) => call.list_referrers(name, number).await,
        _ => Err(not_found()),
    }
}

async fn of_setting(call: &RestCall<'_>, method: &str, setting: &str, name: &str) -> Answered {
    match (method, setting) {
        ("GET", "config") => call.get_level(name).await,
        ("PUT", "config") => call.set_level(name).await,
        ("DELETE", "config") => call.unset_level(name).await,
        ("GET", "mode") => call.get_mode(name).await,
        ("PUT", "mode") => call.set_mode(name).await,
        ("DELETE", "mode") => call.unset_mode(name).await,
        _ => Err(not_found()),
    }
}
