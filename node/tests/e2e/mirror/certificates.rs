//! Connects to a source whose certificate has only a common name.

use std::sync::Arc;

use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use waymark_client::cli::HostCommand;

use crate::tiering::scripted_store::ScriptedStore;

#[tokio::test]
async fn a_certificate_without_a_host_name_needs_the_setting_and_its_own_ca() {
    let folder = tempfile::tempdir().unwrap();
    let [own, _] = ["own", "other"].map(|name| {
        let key = rcgen::generate_simple_self_signed(Vec::new()).unwrap();
        std::fs::write(folder.path().join(name), key.cert.pem()).unwrap();
        key
    });
    let key = PrivateKeyDer::try_from(own.signing_key.serialize_der()).unwrap();
    let tls = ServerConfig::builder_with_provider(waymark_proto::tls::provider());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tls.with_single_cert(vec![own.cert.der().clone()], key).unwrap();
    let broker = ScriptedStore::start(Some(Arc::new(tls)));
    let under = |ca: &str| {
        let ca = folder.path().join(ca).display().to_string();
        [("security.protocol".to_owned(), "SSL".to_owned()), ("ssl.ca.location".to_owned(), ca)]
    };
    for (dial, connects) in [
        (HostCommand::kafka_dial(&under("own")), false),
        (HostCommand::kafka_dial_to_any_host_name(&under("own")), true),
        (HostCommand::kafka_dial_to_any_host_name(&under("other")), false),
    ] {
        assert_eq!(dial.unwrap().connect(&broker.address).await.is_ok(), connects);
    }
}
