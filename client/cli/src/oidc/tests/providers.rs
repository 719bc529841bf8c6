//! Stand-ins on loopback for what Entra ID, Keycloak and Dex demand beyond the standards.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::super::{OidcProvider, OidcSettings, OidcTokens};

/// The fields of a form, with `path`, and `basic` if the client has logged in by a header.
type SeenRequest = BTreeMap<String, String>;

async fn read_request(stream: &mut BufReader<TcpStream>) -> SeenRequest {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
    }
    let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
    let mut body = vec![0; header("content-length: ").map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).await.unwrap();
    let mut request: SeenRequest = serde_urlencoded::from_bytes(&body).unwrap();
    request.insert("path".into(), head.split(' ').nth(1).unwrap().into());
    request.extend(header("authorization: Basic ").map(|pair| ("basic".into(), pair.into())));
    request
}

fn granted() -> Value {
    json!({ "access_token": "e30.e30.c2ln", "expires_in": 30, "refresh_token": "r" })
}

/// Starts a provider that grants every request for which `objection` has no error of OAuth.
async fn provider(
    secret_file: Option<&std::path::Path>,
    mut objection: impl FnMut(&SeenRequest) -> Option<&'static str> + Send + 'static,
) -> OidcProvider {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let document = json!({
        "issuer": issuer, "token_endpoint": format!("{issuer}/token"),
        "device_authorization_endpoint": format!("{issuer}/device"),
        "code_challenge_methods_supported": ["S256"],
        "token_endpoint_auth_methods_supported": ["client_secret_basic", "client_secret_post"],
    });
    let begun =
        json!({ "device_code": "d", "user_code": "u", "verification_uri": issuer, "interval": 1 });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let mut stream = BufReader::new(stream);
            let request = read_request(&mut stream).await;
            let refused = |code| (400, json!({ "error": code }));
            let (status, body) = match request["path"].as_str() {
                "/device" => objection(&request).map_or((200, begun.clone()), refused),
                "/token" => objection(&request).map_or((200, granted()), refused),
                _ => (200, document.clone()),
            };
            let body = body.to_string();
            let answer =
                format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    let (client_id, scope) = ("c".into(), "api://waymark/use".into());
    let secret_file = secret_file.map(Into::into);
    let settings = OidcSettings { issuer, client_id, scope, secret_file, ..<_>::default() };
    OidcProvider::discover(&settings).await.unwrap()
}

#[tokio::test]
async fn a_renewal_has_the_scope_for_entra_id_and_none_for_a_provider_that_refuses_it() {
    let old = OidcTokens::of_answer(&granted(), 0).unwrap();
    let entra_id = provider(None, |request| {
        let has_scope = request.get("scope").is_some_and(|scope| scope.contains("api://waymark"));
        (!has_scope).then_some("invalid_grant")
    });
    entra_id.await.renew(&old).await.unwrap();
    let strict = provider(None, |request| request.get("scope").map(|_| "invalid_scope"));
    strict.await.renew(&old).await.unwrap();
}

#[tokio::test]
async fn a_device_proves_its_challenge_to_keycloak() {
    let mut challenge = None;
    let keycloak = provider(None, move |request| {
        if request["path"] == "/device" {
            challenge = request.get("code_challenge").cloned();
            let is_hashed = request.get("code_challenge_method").is_some_and(|how| how == "S256");
            return (!is_hashed).then_some("invalid_request");
        }
        let proof = request.get("code_verifier").map(|text| digest(&SHA256, text.as_bytes()));
        let proof = proof.map(|hash| URL_SAFE_NO_PAD.encode(hash));
        (proof.is_none() || proof != challenge).then_some("invalid_grant")
    });
    keycloak.await.device_login(|_, _| {}).await.unwrap();
}

#[tokio::test]
async fn a_device_names_its_client_in_the_form_for_dex_and_in_the_header_for_others() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(secret.path(), "hunter2").unwrap();
    for needed in ["client_secret", "basic"] {
        let demanding = provider(Some(secret.path()), move |request| {
            let is_named = request.contains_key(needed) || request["path"] == "/token";
            (!is_named).then_some("invalid_client")
        });
        demanding.await.device_login(|_, _| {}).await.unwrap();
    }
}
