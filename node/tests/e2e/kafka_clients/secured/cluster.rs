//! Runs `waymark dev --secure`, and gives the client programs their credentials.
//!
//! The programs on Java and librdkafka read the file of settings that `CLIENT_SETTINGS` names. The
//! others read `CA_FILE`, `SASL_MECHANISM`, `SASL_USERNAME` and `SASL_PASSWORD`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::cluster::Program;
use crate::kafka_clients::libraries::{ClientProgram, JAVA};
use crate::kafka_clients::steps::Steps;
use crate::kafka_clients::tools::printed;
use crate::resources::only_development_cluster;
use crate::restarts::free_base_port;

/// The password of every user.
pub(crate) const PASSWORD: &str = "correct-horse-battery";

/// A listener, by the distance of its ports from the base port.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SecuredPort {
    Grpc = 0,
    Metrics = 200,
    Console = 300,
    SaslSsl = 400,
}

/// Killed when dropped.
pub(crate) struct SecuredCluster {
    _process: Steps,
    /// What the command has printed, without indentation.
    pub(crate) greeting: String,
    base_port: u16,
    folder: TempDir,
}

impl SecuredCluster {
    /// Starts three nodes, with these settings in their environment.
    pub(crate) async fn start(settings: &[(&str, &str)]) -> Self {
        let _turn = only_development_cluster();
        let (folder, base_port) = (TempDir::new().unwrap(), free_base_port());
        Self::start_in(folder, base_port, settings).await
    }

    /// Kills every process, and returns what starts the cluster again.
    pub(crate) fn kill(self) -> impl AsyncFnOnce(&[(&str, &str)]) -> Self {
        let Self { _process: process, base_port, folder, .. } = self;
        let own = folder.path().display().to_string();
        for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
            let words = fs::read_to_string(entry.path().join("cmdline")).unwrap_or_default();
            let id = entry.file_name().to_str().and_then(|id| Pid::from_raw(id.parse().ok()?));
            if let Some(id) = id.filter(|_| words.contains(&own)) {
                let _or_it_has_ended = kill_process(id, Signal::KILL);
            }
        }
        drop(process);
        async move |settings| Self::start_in(folder, base_port, settings).await
    }

    async fn start_in(folder: TempDir, base_port: u16, settings: &[(&str, &str)]) -> Self {
        let mut dev = Command::new(Program::Current.path());
        dev.args(["dev", "--secure", "--base-port", &base_port.to_string(), "--data"]);
        dev.arg(folder.path()).envs(settings.iter().copied());
        let (mut process, mut greeting) = (Steps::of("waymark dev", dev), String::new());
        while !greeting.contains("Ctrl-C") {
            greeting = greeting + process.answer("its start").await.trim() + "\n";
        }
        Self { _process: process, greeting, base_port, folder }
    }

    pub(crate) fn address(&self, node: u16, listener: SecuredPort) -> String {
        format!("127.0.0.1:{}", self.base_port + listener as u16 + node - 1)
    }

    /// Returns the path of a file in the administrator's folder, such as `ca.crt`.
    pub(crate) fn admin_file(&self, name: &str) -> String {
        self.folder.path().join("certs/user-admin").join(name).display().to_string()
    }

    /// Writes a file that lasts as long as the cluster.
    pub(crate) fn file(&self, text: &str) -> PathBuf {
        let (_, path) = tempfile::NamedTempFile::new_in(&self.folder).unwrap().keep().unwrap();
        fs::write(&path, text).unwrap();
        path
    }

    pub(crate) fn log(&self, node: u16) -> String {
        fs::read_to_string(self.folder.path().join(format!("node-{node}.log"))).unwrap()
    }

    /// Runs a command as the administrator. It must succeed.
    pub(crate) fn run(&self, words: &str) -> String {
        self.run_with(words, "")
    }

    pub(crate) fn run_with(&self, words: &str, input: &str) -> String {
        let mut command = Command::new(Program::Current.path());
        command.env("WAYMARK_PROFILE", self.admin_file("profile.properties"));
        printed(command.args(words.split(' ')), input)
    }

    pub(crate) fn add_user(&self, name: &str) {
        self.run_with(&format!("user add {name} --password-file -"), PASSWORD);
    }

    /// Creates a topic, and lets the user of that name do no more than write it, and read it in the
    /// group of that name.
    pub(super) fn add_topic_of(&self, name: &str, partitions: u32) {
        self.run(&format!("topic create {name} --partitions {partitions}"));
        self.run(&format!("acl allow {name} read,write --topic {name}"));
        self.run(&format!("acl allow {name} read --group {name}"));
    }

    /// Returns the beginning of Java's settings for the listener with SASL.
    pub(super) fn java_sasl(&self, mechanism: &str, login_module: &str) -> String {
        format!(
            "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={}\n\
             sasl.mechanism={mechanism}\n\
             sasl.jaas.config=org.apache.kafka.common.security.{login_module};\n",
            self.admin_file("ca.crt")
        )
    }

    /// As [`Self::java_sasl`], for librdkafka and our own commands.
    pub(crate) fn librdkafka_sasl(&self, mechanism: &str) -> String {
        let ca = self.admin_file("ca.crt");
        format!("security.protocol=SASL_SSL\nssl.ca.location={ca}\nsasl.mechanism={mechanism}\n")
    }

    /// Returns a program that logs in with a password.
    pub(super) fn login(
        &self,
        program: &ClientProgram,
        mechanism: &str,
        user: &str,
        password: &str,
    ) -> ClientProgram {
        let settings = if program.package == JAVA.package {
            let module = if mechanism == "PLAIN" { "plain.Plain" } else { "scram.Scram" };
            let login = format!("required username=\"{user}\" password=\"{password}\"");
            self.java_sasl(mechanism, &format!("{module}LoginModule {login}"))
        } else {
            let login = format!("sasl.username={user}\nsasl.password={password}\n");
            self.librdkafka_sasl(mechanism) + &login
        };
        self.configured(program, &settings)
            .with("CA_FILE", self.admin_file("ca.crt"))
            .with("SASL_MECHANISM", mechanism)
            .with("SASL_USERNAME", user)
            .with("SASL_PASSWORD", password)
    }

    /// Returns a program on Java or librdkafka with these further settings.
    pub(super) fn configured(&self, program: &ClientProgram, settings: &str) -> ClientProgram {
        program.clone().with("CLIENT_SETTINGS", self.file(settings))
    }
}
