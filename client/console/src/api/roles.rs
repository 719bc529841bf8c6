//! The roles of users, for the page Users and ACLs.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::ApiCall;
use super::table::TableQuery;
use crate::response::ApiResult;

#[derive(Serialize, Deserialize)]
struct UserWithRole {
    role: String,
    user: String,
}

pub(super) async fn list(call: &ApiCall) -> ApiResult {
    let query: TableQuery = call.input()?;
    let (roles, matches) = (call.session.reader().await?.list_roles().await?, query.matcher());
    let all = roles.iter().flat_map(|role| role.users.iter().map(|user| (&role.name, user)));
    let all: Vec<_> = all.filter(|(role, user)| matches(role) || matches(user)).collect();
    let rows = query
        .page(&all)
        .iter()
        .map(|&(role, user)| UserWithRole { role: role.clone(), user: user.clone() });
    Ok(json!({ "total": all.len(), "rows": rows.collect::<Vec<_>>() }))
}

pub(super) async fn add(call: &ApiCall) -> ApiResult {
    let UserWithRole { role, user } = call.input()?;
    let (role, user) =
        (role.strip_prefix("Role:").unwrap_or(&role), user.strip_prefix("User:").unwrap_or(&user));
    Ok(json!(call.session.writer().await?.admin().give_role(role, [user]).await?))
}

pub(super) async fn remove(call: &ApiCall) -> ApiResult {
    let UserWithRole { role, user } = call.input()?;
    Ok(json!(call.session.writer().await?.admin().take_role(&role, [user]).await?))
}
