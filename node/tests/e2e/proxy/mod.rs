//! Each use of HTTP with a real proxy before scripted servers, all on loopback. Every connection
//! passes the proxy with Waymark's setting, and none with the variables of other programs.

mod tinyproxy;

use std::fs;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustls::ServerConfig;
use rustls::sign::SingleCertAndKey;
use serde_json::{Value, json};
use waymark_node::config::Config;
use waymark_node::node::open_bucket_with;
use waymark_proto::tls::{provider, read_key_pair};
use waymark_proto::transport::TcpDial;

use self::tinyproxy::{PASSWORD, Tinyproxy};
use crate::cluster::{Cluster, Program, eventually};
use crate::security::certificates::Certificates;
use crate::security::signing_key::{ISSUER, SigningKey};
use crate::tiering::scripted_store::{ScriptedStore, answer};

const KEY_OF_ROLE: &str = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult>\
    <Credentials><AccessKeyId>OFTHEROLE</AccessKeyId><SecretAccessKey>s</SecretAccessKey>\
    <SessionToken>t</SessionToken><Expiration>2100-01-01T00:00:00Z</Expiration></Credentials>\
    </AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>";
const OF_AN_OBJECT: &str = "etag: \"1\"\r\nlast-modified: Tue, 05 Nov 2024 15:01:15 GMT\r\n";

fn https_server(ours: &Certificates) -> ScriptedStore {
    let key = read_key_pair(&ours.path("node-1/tls.crt"), &ours.path("node-1/tls.key")).unwrap();
    let tls = ServerConfig::builder_with_provider(provider());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    ScriptedStore::start(Some(Arc::new(
        tls.with_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
    )))
}

fn script_json(server: &ScriptedStore, bodies: &[Value]) {
    let answers = Vec::from_iter(bodies.iter().map(|body| answer(200, "", &body.to_string())));
    server.script(&Vec::from_iter(answers.iter().map(String::as_str)));
}

/// Runs a command in the folder of the certificates. Returns its output, or its error.
fn run(ours: &Certificates, variables: &[(&str, String)], words: &str) -> Result<String, String> {
    let mut command = Command::new(Program::Current.path());
    command.args(words.split(' ')).current_dir(ours.path(""));
    let ran = command.env_clear().envs(variables.iter().cloned()).output().unwrap();
    let text = String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap();
    assert!(!text.contains(PASSWORD), "{text}");
    if ran.status.success() { Ok(text) } else { Err(text) }
}

async fn assert_route(proxy: &Tinyproxy, server: &ScriptedStore, is_used: bool) {
    eventually("the proxy has carried all of the server's connections, or none", async || {
        let tunnels = proxy.requests(&format!("CONNECT {} ", server.address));
        let expected = if is_used { server.connections() } else { 0 };
        (tunnels == expected).then_some(()).ok_or((tunnels, expected))
    })
    .await;
    let requests = server.requests().concat().to_lowercase();
    assert!(!requests.is_empty() && !requests.contains("proxy-authorization"), "{requests}");
}

#[tokio::test]
#[ignore = "needs tinyproxy; runs in .ci/run"]
async fn a_bucket_and_its_keys_are_reached_through_the_proxy_only_if_it_is_set() {
    let Some(proxy) = Tinyproxy::start("").await else { return };
    let ours = Certificates::new();
    fs::write(ours.path("token"), "of-the-pod").unwrap();
    for is_used in [false, true] {
        let [store, roles] = [(); 2].map(|()| https_server(&ours));
        roles.script(&[&answer(200, "", KEY_OF_ROLE)]);
        store.script(&[&answer(200, OF_AN_OBJECT, "7")]);
        let mut variables = proxy.variables(is_used);
        variables.extend([
            ("WAYMARK_BUCKET_URL", "s3://logs".to_owned()),
            ("WAYMARK_BUCKET_ENDPOINT", format!("https://{}", store.address)),
            ("WAYMARK_BUCKET_CA_FILE", ours.path("ca.crt").display().to_string()),
            ("WAYMARK_BUCKET_CREDENTIALS", "machine".to_owned()),
            ("AWS_ROLE_ARN", "role".to_owned()),
            ("AWS_WEB_IDENTITY_TOKEN_FILE", ours.path("token").display().to_string()),
            ("AWS_ENDPOINT_URL_STS", format!("https://{}", roles.address)),
            // Even a fallback of the library then stays with the test's servers.
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", format!("https://{}", roles.address)),
        ]);
        let owned = variables.iter().map(|(name, value)| ((*name).to_owned(), value.clone()));
        let config = Config::parse("", owned.clone()).unwrap();
        let bucket =
            open_bucket_with(&config, owned.collect(), Arc::new(TcpDial)).unwrap().unwrap();
        bucket.put("claim", vec![7; 1 << 20].into()).await.unwrap();
        assert_eq!(bucket.get("claim", None).await.unwrap(), "7");
        assert!(store.requests().iter().all(|request| request.contains("OFTHEROLE")));

        store.script(&[&answer(404, "", "<Code>NoSuchBucket</Code>")]);
        let restore = "cluster restore --bucket 8mXlQ0d1T9aUe3kZr7VfBw/nightly --dry-run";
        let why = run(&ours, &variables, restore).unwrap_err();
        assert!(why.contains("there is no such bucket"), "{why}");
        assert_route(&proxy, &store, is_used).await;
        assert_route(&proxy, &roles, is_used).await;
    }
}

#[tokio::test]
#[ignore = "needs tinyproxy; runs in .ci/run"]
async fn a_login_its_renewal_and_the_issuers_keys_pass_the_proxy_only_if_it_is_set() {
    let Some(proxy) = Tinyproxy::start("").await else { return };
    let ours = Certificates::new();
    let key = SigningKey::generate();
    let token = key.token(json!({ "sub": "ann", "aud": "waymark" }));
    let tokens =
        |life: u32| json!({ "access_token": token, "refresh_token": "r", "expires_in": life });
    for is_used in [false, true] {
        let [keys, logins] = [(); 2].map(|()| https_server(&ours));
        keys.script(&[&answer(200, "", &key.key_set())]);
        let settings = format!(
            "[tls]\ndir = {:?}\n[auth]\nmode = 'enforce'\nsuper_users = ['User:ann']\n\
             oidc_issuer = '{ISSUER}'\noidc_audience = 'waymark'\n\
             oidc_jwks_url = 'https://{}/keys'\noidc_ca_file = {:?}\n",
            ours.path("node-1"),
            keys.address,
            ours.path("ca.crt"),
        );
        let variables = proxy.variables(is_used);
        let mut cluster = Cluster::of_size(1, Program::Current, &settings);
        variables.iter().for_each(|(name, value)| cluster.set(1, name, value));
        let cluster = cluster.begin().await;

        let url = format!("https://{}", logins.address);
        let profile = format!(
            "bootstrap.servers={}\nsecurity.protocol=SASL_SSL\nssl.ca.location=ca.crt\n\
             oidc.issuer={url}\noidc.client.id=c\noidc.ca.location=ca.crt\n\
             oidc.login.location=login-{is_used}\n",
            cluster.address(1)
        );
        fs::write(ours.path("profile"), profile).unwrap();
        let endpoints =
            json!({ "issuer": url, "token_endpoint": url, "device_authorization_endpoint": url });
        let code =
            json!({ "verification_uri": url, "user_code": "u", "device_code": "d", "interval": 1 });
        script_json(&logins, &[endpoints.clone(), code, tokens(1), endpoints, tokens(3_600)]);
        let said = run(&ours, &variables, "login --profile ./profile").unwrap();
        assert!(said.contains("logged in as User:ann"), "{said}");
        tokio::time::sleep(Duration::from_secs(1)).await;
        run(&ours, &variables, "topic list --profile ./profile").unwrap();
        assert_eq!(logins.requests().len(), 5, "the expired token is renewed");
        assert_route(&proxy, &keys, is_used).await;
        assert_route(&proxy, &logins, is_used).await;
        assert!(!cluster.log(1).contains(PASSWORD));
    }
}

/// Returns the answers of a registry with one schema, in the order in which an import asks.
/// The last one tells it that this registry is not Waymark's.
fn one_schema() -> [Value; 8] {
    let (subjects, product) = (json!(["orders-value"]), json!({ "version": "7.9.0" }));
    let version = json!({ "id": 7, "schema": "\"string\"" });
    [subjects, json!({}), json!({}), json!([1]), json!({}), json!([1]), version, product]
}

#[tokio::test]
#[ignore = "needs tinyproxy; runs in .ci/run"]
async fn an_import_passes_the_proxy_only_if_it_is_set_and_its_refusals_are_named() {
    let ours = Certificates::new();
    let [direct, tunnelled] = [(); 2].map(|()| https_server(&ours));
    let plain = ScriptedStore::start(None);
    let (_, port) = tunnelled.address.split_once(':').unwrap();
    // Only the proxy knows this name.
    let lines = format!("ConnectPort {port}\nUpstream http {} \"registry.test\"", plain.address);
    let Some(proxy) = Tinyproxy::start(&lines).await else { return };
    let cluster = Cluster::of_size(1, Program::Current, "").begin().await;
    fs::write(ours.path("profile"), "ssl.ca.location=ca.crt").unwrap();
    let import = format!("schema import --force --bootstrap {}", cluster.address(1));
    let import_of = |server: &ScriptedStore| {
        script_json(server, &one_schema());
        format!("{import} --from-profile ./profile https://{}", server.address)
    };
    let mut variables = proxy.variables(true);
    run(&ours, &variables, &import_of(&tunnelled)).unwrap();
    assert!(cluster.run("schema list").contains("orders-value"));
    assert_route(&proxy, &tunnelled, true).await;

    run(&ours, &proxy.variables(false), &import_of(&direct)).unwrap();
    variables.push(("WAYMARK_PROXY_NO_PROXY", "other.test,127.0.0.0/8".to_owned()));
    run(&ours, &variables, &import_of(&direct)).unwrap();
    assert_route(&proxy, &direct, false).await;

    script_json(&plain, &one_schema());
    let import_of_plain = format!("{import} http://registry.test:8081");
    run(&ours, &variables, &import_of_plain).unwrap();
    assert_eq!(proxy.requests("GET http://registry.test:8081/"), one_schema().len());

    let why = run(&ours, &proxy.variables(true), &import_of(&direct)).unwrap_err();
    assert!(why.contains("allow that host and port at the proxy"), "{why}");
    let wrong_user = [("WAYMARK_PROXY_URL", proxy.url().replace("ann", "bob"))];
    for words in [import_of(&tunnelled), import_of_plain] {
        let why = run(&ours, &wrong_user, &words).unwrap_err();
        assert!(why.contains("the proxy at") && why.contains("correct the user"), "{why}");
    }
}
