//! A provider that misbehaves, on loopback. The console's browser tests use a real one.

mod providers;

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use waymark_proto::transport::TcpDial;

use super::*;

fn token(claims: &Value) -> String {
    format!("e30.{}.c2ln", URL_SAFE_NO_PAD.encode(claims.to_string()))
}

fn tokens(asked_ms: i64) -> OidcTokens {
    let access = token(&json!({ "asked": asked_ms }));
    let answer = json!({ "access_token": access, "expires_in": "30", "refresh_token": "hunter2" });
    OidcTokens::of_answer(&answer, asked_ms).unwrap()
}

/// Starts a provider that gives these answers in turn, with its own URL in place of `ISSUER`.
async fn scripted(answers: Vec<(u16, Value)>) -> OidcSettings {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let settings = OidcSettings { issuer: issuer.clone(), client_id: "c".into(), ..<_>::default() };
    tokio::spawn(async move {
        for (status, body) in answers {
            let (mut stream, _) = listener.accept().await.unwrap();
            let body = body.to_string().replace("ISSUER", &issuer);
            let answer =
                format!("HTTP/1.1 {status} \r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.read_u8().await.unwrap();
            // The client leaves in the middle of an answer that is too long.
            let _or_gone = stream.write_all(answer.as_bytes()).await;
            let _or_gone = stream.read_to_end(&mut Vec::new()).await;
        }
    });
    settings
}

/// Returns a provider that describes itself well, and then gives these answers.
async fn discovered(answers: &[(u16, Value)]) -> OidcProvider {
    let document = json!({
        "issuer": "ISSUER", "token_endpoint": "ISSUER/token",
        "device_authorization_endpoint": "ISSUER/device",
        "authorization_endpoint": "javascript:alert(1)", "revocation_endpoint": "http://a.invalid/",
    });
    OidcProvider::discover(&scripted([&[(200, document)], answers].concat()).await).await.unwrap()
}

#[test]
fn only_https_and_loopback_are_protected() {
    for url in ["https://a.example/x?y", "http://127.0.0.1:1", "http://[::1]/", "http://localhost/"]
    {
        assert!(is_protected_url(url), "{url}");
    }
    for url in
        ["http://a.example", "http://localhost.example", "https://a@b/", "//a", "data:,a", ""]
    {
        assert!(!is_protected_url(url), "{url}");
    }
}

#[test]
fn parameters_cannot_replace_those_of_the_flow() {
    let (issuer, client_id) = ("https://a.example".into(), "c".into());
    let parameters = "resource=urn:a&redirect_uri=b".into();
    let settings = OidcSettings { issuer, client_id, parameters, ..<_>::default() };
    assert!(settings.check().unwrap_err().to_string().contains("must not include redirect_uri"));
}

#[test]
fn a_token_that_no_node_could_take_is_refused_with_the_cause() {
    let why = |access: String| {
        OidcTokens::of_answer(&json!({ "access_token": access }), 0).unwrap_err().to_string()
    };
    assert!(why("opaque".into()).contains("is opaque"));
    assert!(why(token(&json!({})) + "\r\nx: y").contains("is opaque"));
    assert!(why(token(&json!({}))).contains("no expiry time"));
    let groups: Vec<String> = (0..1_000).map(|number| format!("department-{number}")).collect();
    let claims = json!({ "aud": ["a"], "groups": groups });
    assert!(why(token(&claims)).contains("its claim groups has 1000 values"));
}

#[test]
fn a_token_is_renewed_early_and_an_older_one_never_replaces_it() {
    let (old, new) = (tokens(0), tokens(20_000));
    assert!(!old.is_due(19_999) && old.is_due(20_000) && !old.has_expired(29_999));
    assert!(!format!("{old:?}").contains("hunter2"));
    let headers = Arc::new(LoginHeaders::default());
    let dial = headers.added_to(Arc::new(TcpDial));
    [&old, &new, &old].into_iter().for_each(|tokens| headers.present(tokens));
    assert_eq!(dial.authorization().unwrap().expose(), format!("Bearer {}", new.access_token));
}

#[tokio::test]
async fn discovery_refuses_another_issuer_a_redirect_and_a_huge_answer() {
    for (answer, cause) in [
        ((200, json!({ "issuer": "https://other.invalid" })), "reports the issuer"),
        ((302, json!({ "issuer": "ISSUER" })), "responded with 302"),
        ((503, json!({})), "unavailable: it responded with 503"),
        ((200, json!("a".repeat(2 << 20))), "length limit"),
    ] {
        let error = OidcProvider::discover(&scripted(vec![answer]).await).await.unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[tokio::test]
async fn an_endpoint_without_protection_is_never_used() {
    let provider = discovered(&[]).await;
    assert!(provider.authorization_url(&[]).unwrap_err().to_string().contains("not an https URL"));
    assert!(
        provider.revoke(&tokens(0)).await.unwrap_err().to_string().contains("not an https URL")
    );
}

#[tokio::test]
async fn only_a_refusal_of_the_provider_makes_a_renewal_fail_for_good() {
    let provider =
        discovered(&[(403, json!("blocked")), (400, json!({ "error": "invalid_grant" }))]).await;
    let of_gateway = provider.renew(&tokens(0)).await.unwrap_err();
    assert!(matches!(of_gateway, OidcError::Unavailable(_)), "{of_gateway}");
    let of_provider = provider.renew(&tokens(0)).await.unwrap_err();
    assert!(matches!(of_provider, OidcError::Refused { .. }), "{of_provider}");
}

#[tokio::test]
async fn a_silent_provider_is_given_up() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let settings = OidcSettings { issuer, client_id: "c".into(), ..<_>::default() };
    tokio::time::pause();
    let outcome = tokio::time::timeout(Duration::from_secs(60), OidcProvider::discover(&settings));
    assert!(outcome.await.unwrap().unwrap_err().to_string().contains("no response within"));
}

#[tokio::test]
async fn a_providers_words_stay_short_text_without_our_secrets() {
    let words = format!("hunter2 \u{1b}[2J `rm -r` {}", "a".repeat(9_000));
    let refusal = json!({ "error": "invalid_grant", "error_description": words });
    let error = discovered(&[(400, refusal)]).await.renew(&tokens(0)).await.unwrap_err();
    let text = error.to_string();
    assert!(text.len() < 500 && !text.contains(['\u{1b}', '`']), "{text}");
    assert!(text.contains("[secret]") && !text.contains("hunter2"), "{text}");
}

#[tokio::test]
async fn a_refresh_token_that_is_not_rotated_is_kept() {
    let answer = json!({ "access_token": token(&json!({ "iat": 5, "exp": 65 })) });
    let new = discovered(&[(200, answer)]).await.renew(&tokens(0)).await.unwrap();
    assert_eq!(new.refresh_token.as_deref(), Some("hunter2"));
}

#[tokio::test]
async fn the_device_flow_waits_for_the_user_and_ends_with_the_code() {
    let begun = json!({
        "device_code": "d", "user_code": "u", "verification_uri": "ISSUER/", "interval": 1,
    });
    let error = |code: &str| (400, json!({ "error": code }));
    let answers = [(200, begun), error("authorization_pending"), error("expired_token")];
    let outcome = discovered(&answers).await.device_login(|_, code| assert_eq!(code, "u")).await;
    assert!(outcome.unwrap_err().to_string().contains("in time"));
}
