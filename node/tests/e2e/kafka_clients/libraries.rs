//! Installs Kafka client libraries, each with an equivalent small test program in its language.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::python::{python_with, run};

/// A JVM that only runs for seconds gains nothing from the optimising compiler or a concurrent
/// garbage collector.
const QUICK_START: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
const KAFKA_JS_CODECS: [&str; 3] = ["kafkajs-snappy@1.1.0", "lz4js@0.2.0", "fzstd@0.1.1"];
/// What Java's client needs besides, to get tokens from an OIDC issuer.
const JAVA_OIDC: [&str; 2] =
    ["org.bitbucket.b_c:jose4j:0.9.6", "com.fasterxml.jackson.core:jackson-databind:2.21.7"];
const FLINK_RUNTIME: [&str; 2] =
    ["org.apache.flink:flink-clients:2.2.1", "org.apache.flink:flink-connector-base:2.2.1"];

/// A client library available from a package manager.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Library {
    /// Package name and version, in the package manager's notation.
    pub(crate) package: &'static str,
    /// Writes the program into the folder and returns its command line.
    install: fn(&Path, &str) -> Result<Vec<OsString>, String>,
}

pub(crate) const JAVA: Library = Library { package: "kafka-clients 4.4.0", install: java };
pub(crate) const JAVA_3: Library = Library { package: "kafka-clients 3.9.2", install: java };
/// Versions up to 3.3.1 give up at an unexpected error in the answer to `InitProducerId`.
pub(super) const JAVA_3_3: Library = Library { package: "kafka-clients 3.3.1", install: java };
pub(super) const STREAMS: Library = Library { package: "kafka-streams 4.4.0", install: streams };
/// The scripts of Kafka's distribution: each command begins with the name of a class.
pub(super) const SCRIPTS: Library = Library { package: "kafka-tools 4.4.0", install: scripts };
pub(crate) const LIBRDKAFKA: Library =
    Library { package: "confluent-kafka==2.16.2", install: librdkafka };
/// Versions up to 2.11 compress only where the oldest version of Produce is offered.
pub(super) const OLDER_LIBRDKAFKA: Library =
    Library { package: "confluent-kafka==2.10.1", install: librdkafka };
pub(super) const KAFKA_PYTHON: Library =
    Library { package: "kafka-python==3.0.13", install: kafka_python };
pub(super) const KAFKA_PYTHON_2: Library =
    Library { package: "kafka-python==2.0.2", install: kafka_python };
pub(super) const AIOKAFKA: Library = Library { package: "aiokafka==0.15.0", install: aiokafka };
pub(super) const FRANZ_GO: Library =
    Library { package: "github.com/twmb/franz-go@v1.22.4", install: franz_go };
pub(super) const KAFKA_GO: Library =
    Library { package: "github.com/segmentio/kafka-go@v0.4.51", install: kafka_go };
pub(super) const SARAMA: Library =
    Library { package: "github.com/IBM/sarama@v1.62.0", install: sarama };
/// Versions before 1.45.1 write -1 as the largest timestamp of a batch.
pub(super) const OLDER_SARAMA: Library =
    Library { package: "github.com/IBM/sarama@v1.45.0", install: sarama };
pub(super) const KAFKA_JS: Library = Library { package: "kafkajs@2.2.4", install: node };
/// Each command of these two begins with the name of a class.
pub(super) const CONNECT: Library = Library { package: "connect-file 4.3.1", install: connect };
pub(crate) const MIRROR_MAKER: Library =
    Library { package: "connect-mirror 4.3.1", install: connect };
pub(crate) const FAUST: Library = Library { package: "faust-streaming==0.15.3", install: faust };
pub(crate) const QUIX: Library = Library { package: "quixstreams==3.28.1", install: quix };
pub(super) const EXACTLY_ONCE_STREAMS: Library =
    Library { package: "kafka-streams 4.3.1", install: exactly_once_streams };
pub(crate) const FLINK: Library =
    Library { package: "org.apache.flink:flink-connector-kafka 5.0.0-2.2", install: flink };
/// No client of Kafka: it issues OIDC tokens.
pub(super) const ISSUER: Library = Library { package: "pyjwt==2.15.1", install: issuer };

pub(super) const ALL: [Library; 12] = [
    JAVA,
    JAVA_3,
    LIBRDKAFKA,
    OLDER_LIBRDKAFKA,
    KAFKA_PYTHON,
    KAFKA_PYTHON_2,
    AIOKAFKA,
    FRANZ_GO,
    KAFKA_GO,
    SARAMA,
    OLDER_SARAMA,
    KAFKA_JS,
];

/// A program that is ready to run.
#[derive(Debug, Clone)]
pub(crate) struct ClientProgram {
    /// Package name and version, in the package manager's notation.
    pub(crate) package: &'static str,
    words: Vec<OsString>,
    variables: Vec<(&'static str, OsString)>,
}

impl ClientProgram {
    /// Installs a library once for all tests. Prints the reason and returns `None` if the library
    /// or its toolchain is unavailable.
    pub(crate) fn install(library: Library) -> Option<Self> {
        type Installation = Arc<OnceLock<Option<ClientProgram>>>;
        static INSTALLED: Mutex<BTreeMap<&str, Installation>> = Mutex::new(BTreeMap::new());
        let installation = Arc::clone(INSTALLED.lock().entry(library.package).or_default());
        installation.get_or_init(|| Self::install_anew(library)).clone()
    }

    fn install_anew(library: Library) -> Option<Self> {
        let name = library.package.replace(['/', ' ', ':'], "-");
        let own = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        // The first run finds nothing to remove.
        let _ = fs::remove_dir_all(&own);
        fs::create_dir_all(&own).unwrap();
        match (library.install)(&own, library.package) {
            Ok(words) => Some(Self { package: library.package, words, variables: Vec::new() }),
            Err(why) => {
                skipped!("{} cannot be installed here: {why}", library.package);
                None
            }
        }
    }

    /// Adds a variable to the environment of [`Self::command`].
    pub(crate) fn with(mut self, name: &'static str, value: impl Into<OsString>) -> Self {
        self.variables.push((name, value.into()));
        self
    }

    pub(crate) fn command<const N: usize>(&self, arguments: [&str; N]) -> Command {
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).args(arguments).envs(self.variables.iter().cloned());
        // Without cached bytecode, Python compiles the library at every start.
        command.env_remove("PYTHONDONTWRITEBYTECODE");
        command
    }

    /// Returns a command that runs another program with the same runtime and libraries.
    pub(crate) fn command_instead(&self, program: &Path) -> Command {
        let (_, words) = self.words.split_last().unwrap();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg(program);
        command
    }
}

fn java(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    fetch_jars(folder, package, &JAVA_OIDC)?;
    let client = ("Client", include_str!("Client.java"));
    compile(folder, &[client, ("OwnAssignor", include_str!("OwnAssignor.java"))])
}

fn streams(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    fetch_jars(folder, package, &[])?;
    compile(folder, &[("Uppercase", include_str!("Uppercase.java"))])
}

fn exactly_once_streams(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    fetch_jars(folder, package, &[])?;
    compile(folder, &[("ExactlyOnce", include_str!("ExactlyOnce.java"))])
}

fn flink(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    fetch_jars(folder, package, &FLINK_RUNTIME)?;
    let mut words = compile(folder, &[("FlinkCopy", include_str!("FlinkCopy.java"))])?;
    words.insert(words.len() - 1, "-Xmx1g".into());
    Ok(words)
}

/// Compiles classes from their names and sources. The first one is the program.
fn compile(folder: &Path, classes: &[(&str, &str)]) -> Result<Vec<OsString>, String> {
    let mut javac = Command::new("javac");
    javac.args(QUICK_START.map(|option| format!("-J{option}"))).args([
        "-proc:none",
        "-cp",
        "lib/*",
    ]);
    for (name, source) in classes {
        let file = format!("{name}.java");
        fs::write(folder.join(&file), source).unwrap();
        javac.arg(file);
    }
    run(javac.current_dir(folder))?;
    let mut words = jvm(&format!("{0}:{0}/lib/*", folder.display()));
    words.push(classes[0].0.into());
    Ok(words)
}

fn scripts(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    fetch_jars(folder, package, &[])?;
    // Class-data sharing needs a class path of jars only.
    Ok(jvm(&format!("{}/lib/*", folder.display())))
}

fn connect(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    let (_, version) = package.split_once(' ').unwrap();
    fetch_jars(folder, package, &[&format!("org.apache.kafka:connect-runtime:{version}")])?;
    Ok(jvm(&format!("{}/lib/*", folder.display())))
}

/// Returns the command prefix that runs a class.
fn jvm(class_path: &str) -> Vec<OsString> {
    // The JVM logs its own warnings to standard output, which the tests parse.
    let words = ["java", "-Xlog:disable", "-Xmx128m", "-cp", class_path];
    words.into_iter().chain(QUICK_START).map(OsString::from).collect()
}

/// Fetches a library of Kafka with its dependencies into `lib`, and `more`, as Maven names them.
fn fetch_jars(folder: &Path, package: &str, more: &[&str]) -> Result<(), String> {
    let group = if package.contains(':') { "" } else { "org.apache.kafka:" };
    let own = format!("{group}{}", package.replace(' ', ":"));
    let dependency = |artifact: &str| {
        let [group, name, version] = Vec::from_iter(artifact.split(':')).try_into().unwrap();
        format!(
            "<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version></dependency>"
        )
    };
    let all = [&[&*own], more, &["org.slf4j:slf4j-simple:1.7.36"]].concat();
    let dependencies: String = all.into_iter().map(dependency).collect();
    let project = format!(
        "<project><modelVersion>4.0.0</modelVersion><groupId>tests</groupId><artifactId>client</artifactId>\
         <version>1</version><dependencies>{dependencies}</dependencies></project>"
    );
    fs::write(folder.join("pom.xml"), project).unwrap();
    let copy = ["-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=lib"];
    let options = QUICK_START.join(" ");
    run(Command::new("mvn").args(copy).env("JDK_JAVA_OPTIONS", options).current_dir(folder))
}

fn python(folder: &Path, packages: &[&str], program: &str) -> Result<Vec<OsString>, String> {
    let file = folder.join("client.py");
    fs::write(&file, program).unwrap();
    Ok(vec![python_with(folder, packages)?.into(), file.into()])
}

fn librdkafka(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    fs::write(folder.join("librdkafka_steps.py"), include_str!("librdkafka_steps.py")).unwrap();
    fs::write(folder.join("librdkafka_streams.py"), include_str!("librdkafka_streams.py")).unwrap();
    python(folder, &[package], include_str!("confluent_kafka_client.py"))
}

fn kafka_python(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    let with_codecs = [package, "lz4==4.4.5", "python-snappy==0.7.3", "zstandard==0.26.0"];
    python(folder, &with_codecs, include_str!("kafka_python_client.py"))
}

fn aiokafka(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    python(folder, &[package, "cramjam==2.15.1"], include_str!("aiokafka_client.py"))
}

fn faust(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    python(folder, &[package, "aiokafka==0.14.0"], include_str!("faust_word_count.py"))
}

fn quix(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    python(folder, &[package], include_str!("quix_word_count.py"))
}

fn issuer(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    python(folder, &[package, "cryptography==51.0.1"], include_str!("issuer.py"))
}

fn franz_go(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    go(folder, package, include_str!("franz_go_client.go"))
}

fn kafka_go(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    go(folder, package, include_str!("kafka_go_client.go"))
}

fn sarama(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    go(folder, package, include_str!("sarama_client.go"))
}

fn go(folder: &Path, package: &str, program: &str) -> Result<Vec<OsString>, String> {
    fs::write(folder.join("main.go"), program).unwrap();
    // A program that runs for seconds is not worth optimising.
    let build = ["build", "-gcflags=all=-N -l", "-buildvcs=false", "-o", "client", "."];
    let settings = [("CGO_ENABLED", "0"), ("GOGC", "800")];
    for words in [&["mod", "init", "client"][..], &["get", package], &["mod", "tidy"], &build] {
        run(Command::new("go").args(words).envs(settings).current_dir(folder))?;
    }
    Ok(vec![folder.join("client").into()])
}

fn node(folder: &Path, package: &str) -> Result<Vec<OsString>, String> {
    let program = folder.join("client.mjs");
    fs::write(&program, include_str!("client.mjs")).unwrap();
    let install = ["install", "--prefix=.", "--silent", "--no-audit", "--no-fund", package];
    run(Command::new("npm").args(install).args(KAFKA_JS_CODECS).current_dir(folder))?;
    Ok(vec!["node".into(), program.into()])
}
