//! Gives each of Kafka's client libraries an equivalent small test program in its language.
//! `tests/libraries/pins.txt` has their versions.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::installation::pinned_library;
use crate::python::run;

/// A JVM that only runs for seconds gains nothing from the optimising compiler or a concurrent
/// garbage collector.
const QUICK_START: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// A client library available from a package manager.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Library {
    /// Its name in `tests/libraries/pins.txt`.
    pub(crate) package: &'static str,
    /// Writes the program, and returns its command line.
    build: fn(&ProgramFolders) -> Vec<OsString>,
}

struct ProgramFolders {
    /// The installed library, which outlasts a run of the tests.
    library: PathBuf,
    /// The program's files, which each run writes anew.
    own: PathBuf,
}

pub(crate) const JAVA: Library = Library { package: "kafka-clients", build: java };
pub(crate) const JAVA_3: Library = Library { package: "kafka-clients-3", build: java };
pub(super) const JAVA_3_3: Library = Library { package: "kafka-clients-3-3", build: java };
pub(crate) const STREAMS: Library = Library { package: "kafka-streams", build: streams };
/// The scripts of Kafka's distribution: each command begins with the name of a class.
pub(super) const SCRIPTS: Library = Library { package: "kafka-tools", build: any_class };
pub(crate) const LIBRDKAFKA: Library = Library { package: "confluent-kafka", build: librdkafka };
pub(super) const OLDER_LIBRDKAFKA: Library =
    Library { package: "confluent-kafka-older", build: librdkafka };
pub(super) const KAFKA_PYTHON: Library = Library { package: "kafka-python", build: kafka_python };
pub(super) const KAFKA_PYTHON_2: Library =
    Library { package: "kafka-python-2", build: kafka_python };
pub(super) const AIOKAFKA: Library = Library { package: "aiokafka", build: aiokafka };
pub(super) const FRANZ_GO: Library = Library { package: "franz-go", build: franz_go };
pub(super) const KAFKA_GO: Library = Library { package: "kafka-go", build: kafka_go };
pub(super) const SARAMA: Library = Library { package: "sarama", build: sarama };
pub(super) const OLDER_SARAMA: Library = Library { package: "sarama-older", build: sarama };
pub(super) const KAFKA_JS: Library = Library { package: "kafkajs", build: kafka_js };
/// Each command of these two begins with the name of a class.
pub(super) const CONNECT: Library = Library { package: "connect-file", build: any_class };
pub(crate) const MIRROR_MAKER: Library = Library { package: "connect-mirror", build: any_class };
pub(crate) const FAUST: Library = Library { package: "faust", build: faust };
pub(crate) const QUIX: Library = Library { package: "quixstreams", build: quix };
pub(crate) const EXACTLY_ONCE_STREAMS: Library =
    Library { package: "kafka-streams-4-3", build: exactly_once_streams };
pub(crate) const FLINK: Library = Library { package: "flink", build: flink };
/// Clients of a schema registry.
pub(crate) const SERIALIZERS: Library =
    Library { package: "confluent-serializers", build: serializers };
pub(crate) const FRANZ_GO_SR: Library = Library { package: "franz-go-sr", build: franz_go_sr };
pub(crate) const KAFKA_JS_REGISTRY: Library =
    Library { package: "kafkajs-registry", build: kafka_js_registry };
/// No client of Kafka: it issues OIDC tokens.
pub(super) const ISSUER: Library = Library { package: "pyjwt", build: issuer };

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
    /// The library's name in `tests/libraries/pins.txt`.
    pub(crate) package: &'static str,
    words: Vec<OsString>,
    variables: Vec<(&'static str, OsString)>,
}

impl ClientProgram {
    /// Builds a library's program once for all tests. Prints the reason and returns `None` if the
    /// library or its toolchain is unavailable.
    pub(crate) fn install(library: Library) -> Option<Self> {
        type Installation = Arc<OnceLock<Option<ClientProgram>>>;
        static INSTALLED: Mutex<BTreeMap<&str, Installation>> = Mutex::new(BTreeMap::new());
        let installation = Arc::clone(INSTALLED.lock().entry(library.package).or_default());
        installation.get_or_init(|| Self::build(library)).clone()
    }

    fn build(Library { package, build }: Library) -> Option<Self> {
        let library = pinned_library(package)?;
        let own = Path::new(env!("CARGO_TARGET_TMPDIR")).join("programs").join(package);
        // The first run finds nothing to remove.
        let _ = fs::remove_dir_all(&own);
        fs::create_dir_all(&own).unwrap();
        let words = build(&ProgramFolders { library, own });
        Some(Self { package, words, variables: Vec::new() })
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

fn java(folders: &ProgramFolders) -> Vec<OsString> {
    let client = ("Client", include_str!("Client.java"));
    compile(folders, &[client, ("OwnAssignor", include_str!("OwnAssignor.java"))])
}

fn streams(folders: &ProgramFolders) -> Vec<OsString> {
    compile(folders, &[("Uppercase", include_str!("Uppercase.java"))])
}

fn exactly_once_streams(folders: &ProgramFolders) -> Vec<OsString> {
    compile(folders, &[("ExactlyOnce", include_str!("ExactlyOnce.java"))])
}

fn flink(folders: &ProgramFolders) -> Vec<OsString> {
    let mut words = compile(folders, &[("FlinkCopy", include_str!("FlinkCopy.java"))]);
    words.insert(words.len() - 1, "-Xmx1g".into());
    words
}

/// Compiles classes from their names and sources. The first one is the program.
fn compile(folders: &ProgramFolders, classes: &[(&str, &str)]) -> Vec<OsString> {
    let mut javac = Command::new("javac");
    javac.args(QUICK_START.map(|option| format!("-J{option}")));
    javac.args(["-proc:none", "-cp", &jars(folders)]);
    for (name, source) in classes {
        let file = format!("{name}.java");
        fs::write(folders.own.join(&file), source).unwrap();
        javac.arg(file);
    }
    run(javac.current_dir(&folders.own)).unwrap();
    let mut words = jvm(&format!("{}:{}", folders.own.display(), jars(folders)));
    words.push(classes[0].0.into());
    words
}

fn any_class(folders: &ProgramFolders) -> Vec<OsString> {
    // Class-data sharing needs a class path of jars only.
    jvm(&jars(folders))
}

fn jars(folders: &ProgramFolders) -> String {
    format!("{}/lib/*", folders.library.display())
}

/// Returns the command prefix that runs a class.
fn jvm(class_path: &str) -> Vec<OsString> {
    // The JVM logs its own warnings to standard output, which the tests parse.
    let words = ["java", "-Xlog:disable", "-Xmx128m", "-cp", class_path];
    words.into_iter().chain(QUICK_START).map(OsString::from).collect()
}

fn python(folders: &ProgramFolders, program: &str) -> Vec<OsString> {
    let file = folders.own.join("client.py");
    fs::write(&file, program).unwrap();
    vec![folders.library.join("bin/python").into(), file.into()]
}

fn librdkafka(folders: &ProgramFolders) -> Vec<OsString> {
    let modules = [
        ("librdkafka_steps.py", include_str!("librdkafka_steps.py")),
        ("librdkafka_streams.py", include_str!("librdkafka_streams.py")),
    ];
    for (name, source) in modules {
        fs::write(folders.own.join(name), source).unwrap();
    }
    python(folders, include_str!("confluent_kafka_client.py"))
}

fn kafka_python(folders: &ProgramFolders) -> Vec<OsString> {
    python(folders, include_str!("kafka_python_client.py"))
}

fn aiokafka(folders: &ProgramFolders) -> Vec<OsString> {
    python(folders, include_str!("aiokafka_client.py"))
}

fn faust(folders: &ProgramFolders) -> Vec<OsString> {
    python(folders, include_str!("faust_word_count.py"))
}

fn quix(folders: &ProgramFolders) -> Vec<OsString> {
    python(folders, include_str!("quix_word_count.py"))
}

fn issuer(folders: &ProgramFolders) -> Vec<OsString> {
    python(folders, include_str!("issuer.py"))
}

fn franz_go(folders: &ProgramFolders) -> Vec<OsString> {
    go(folders, include_str!("franz_go_client.go"))
}

fn kafka_go(folders: &ProgramFolders) -> Vec<OsString> {
    go(folders, include_str!("kafka_go_client.go"))
}

fn sarama(folders: &ProgramFolders) -> Vec<OsString> {
    go(folders, include_str!("sarama_client.go"))
}

fn go(ProgramFolders { library, own }: &ProgramFolders, program: &str) -> Vec<OsString> {
    fs::write(own.join("main.go"), program).unwrap();
    for file in ["go.mod", "go.sum"] {
        fs::copy(library.join(file), own.join(file)).unwrap();
    }
    // A program that runs for seconds is not worth optimising.
    let build = ["build", "-gcflags=all=-N -l", "-buildvcs=false", "-o", "client", "."];
    let settings = [("CGO_ENABLED", "0"), ("GOGC", "800")];
    for words in [&["mod", "tidy"][..], &build] {
        run(Command::new("go").args(words).envs(settings).current_dir(own)).unwrap();
    }
    vec![own.join("client").into()]
}

fn serializers(folders: &ProgramFolders) -> Vec<OsString> {
    python(folders, include_str!("schema_serializers.py"))
}

fn franz_go_sr(folders: &ProgramFolders) -> Vec<OsString> {
    go(folders, include_str!("franz_go_schemas.go"))
}

fn kafka_js(folders: &ProgramFolders) -> Vec<OsString> {
    node(folders, include_str!("client.mjs"))
}

fn kafka_js_registry(folders: &ProgramFolders) -> Vec<OsString> {
    node(folders, include_str!("schemas.mjs"))
}

fn node(ProgramFolders { library, own }: &ProgramFolders, source: &str) -> Vec<OsString> {
    let program = own.join("client.mjs");
    fs::write(&program, source).unwrap();
    std::os::unix::fs::symlink(library.join("node_modules"), own.join("node_modules")).unwrap();
    vec!["node".into(), program.into()]
}
