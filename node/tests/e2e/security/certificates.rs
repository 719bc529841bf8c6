//! Makes certificates: the ordinary ones with `waymark cert`, and any other with its CA's key.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, Issuer, KeyPair};
use tempfile::TempDir;
use waymark_client::Security;
use waymark_node::node::Certificate;
use waymark_proto::tls::read_certificates;

use crate::cluster::Program;

/// The folder of a CA that has issued certificates to the nodes 1 to 3 and to `admin`.
pub(crate) struct Certificates(TempDir);

impl Certificates {
    pub(crate) fn new() -> Self {
        let new = Self(TempDir::new().unwrap());
        for words in ["init", "node 2", "node 3"] {
            new.run(words);
        }
        new
    }

    /// Runs `waymark cert` on this folder.
    pub(crate) fn run(&self, words: &str) {
        let mut words = words.split(' ');
        let mut command = Command::new(Program::Current.path());
        command.arg("cert").args(words.next()).arg(self.0.path()).args(words);
        let ran = command.output().unwrap();
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Returns the DNS name by which a certificate names a node of this cluster.
    pub(crate) fn name_of_node(&self, node: &str) -> String {
        let first = read_certificates(&self.path("node-1/tls.crt")).unwrap();
        Certificate::read(&first[0]).unwrap().hosts[0].replace("node-1", node)
    }

    /// Issues a certificate for both ends of a connection, and returns its folder.
    pub(crate) fn issue(
        &self,
        name: &str,
        hosts: &[&str],
        alter: impl FnOnce(&mut CertificateParams),
    ) -> PathBuf {
        let read = |name| fs::read_to_string(self.path(name)).unwrap();
        let issuer =
            Issuer::from_ca_cert_pem(&read("ca.crt"), KeyPair::from_pem(&read("ca.key")).unwrap());
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut parameters = CertificateParams::new(hosts).unwrap();
        parameters.distinguished_name.push(DnType::CommonName, name);
        parameters.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        alter(&mut parameters);
        // The default curve is much slower in each handshake.
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let folder = self.path("others").join(name);
        let certificate = parameters.signed_by(&key, &issuer.unwrap()).unwrap();
        fs::create_dir_all(&folder).unwrap();
        for (name, text) in [
            ("tls.crt", certificate.pem()),
            ("tls.key", key.serialize_pem()),
            ("ca.crt", read("ca.crt")),
        ] {
            fs::write(folder.join(name), text).unwrap();
        }
        folder
    }

    /// Returns the settings of a client that has no credential.
    pub(crate) fn anonymous(&self) -> Security {
        Security::tls().ca_file(self.path("ca.crt"))
    }

    /// Returns the settings of a client with the certificate in a folder.
    pub(crate) fn holding(&self, folder: &Path) -> Security {
        self.anonymous().certificate(folder.join("tls.crt"), folder.join("tls.key"))
    }

    pub(crate) fn admin(&self) -> PathBuf {
        self.path("user-admin")
    }

    /// Issues a user's certificate, and returns its folder.
    pub(crate) fn user(&self, name: &str) -> PathBuf {
        self.issue(name, &[], |_| {})
    }
}
