//! A folder with a shell, in which clusters of any size follow each other.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::Program;
use crate::resources::{Turn, free_ports};

const SETTINGS: &str = "[metrics]\naddress = 'off'\n[journal]\nfile_bytes = '8 MiB'\n\
    [store]\nmin_free_bytes = '64 MiB'\ncritical_free_bytes = '32 MiB'\n\
    [compaction]\ninterval = '200 ms'\n[cluster]\nshards_per_node = 1\n";

pub(crate) struct Machines {
    folder: TempDir,
    addresses: Vec<String>,
    running: BTreeMap<usize, Child>,
    /// Settings that the nodes get from their environment.
    pub(crate) variables: &'static [(&'static str, &'static str)],
    _turn: Turn,
}

impl Machines {
    pub(crate) fn new(nodes: usize) -> Self {
        let (folder, _turn) = (TempDir::new().unwrap(), Turn::wait());
        let mut new =
            Self { folder, addresses: Vec::new(), running: BTreeMap::new(), variables: &[], _turn };
        new.replace(nodes);
        new
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        self.addresses.clone()
    }

    /// Destroys the cluster, and configures an open one on new ports.
    pub(crate) fn replace(&mut self, nodes: usize) {
        self.kill_all();
        self.run("rm -rf data-* node-* certs");
        let ports: Vec<[u16; 2]> = (0..nodes).map(|_| free_ports()).collect();
        self.addresses = ports.iter().map(|[client, _]| format!("127.0.0.1:{client}")).collect();
        let lines = |[client, peer]: &[u16; 2]| {
            format!("client = '127.0.0.1:{client}'\npeer = '127.0.0.1:{peer}'")
        };
        let mut shared = SETTINGS.to_owned();
        for (id, ports) in (1..).zip(&ports) {
            writeln!(shared, "[[cluster.nodes]]\nid = {id}\n{}", lines(ports)).unwrap();
        }
        for (id, ports) in (1..).zip(&ports) {
            let own = format!("[node]\nid = {id}\ndata = 'data-{id}'\n[listen]\n{}", lines(ports));
            fs::write(self.path(&format!("node-{id}.toml")), format!("{own}\n{shared}")).unwrap();
        }
    }

    /// Gives the configured nodes TLS and ACLs. Commands run as the administrator from now on.
    pub(crate) fn secure(&self) {
        self.run("waymark cert init certs $(printf -- '--config %s ' node-*.toml)");
        self.run("for it in node-*.toml; do cp certs/${it%.toml}/node.toml $it; done");
    }

    /// Starts the nodes that are down, and waits until the cluster is healthy.
    pub(crate) fn start(&mut self) {
        self.launch();
        self.run("waymark cluster health --wait 60s");
    }

    /// Starts the nodes that are down.
    pub(crate) fn launch(&mut self) {
        for id in 1..=self.addresses.len() {
            let mut node = self
                .shell(&format!("exec waymark node --until-stdin-closes --config node-{id}.toml"));
            let log = self.path(&format!("node-{id}.log"));
            node.stdin(Stdio::piped()).envs(self.variables.iter().copied());
            node.stdout(File::options().create(true).append(true).open(log).unwrap());
            self.running.entry(id).or_insert_with(|| node.spawn().unwrap());
        }
    }

    pub(crate) fn kill(&mut self, id: usize) {
        if let Some(mut node) = self.running.remove(&id) {
            // It may have ended already, which the test notices by itself.
            let _ = (node.kill(), node.wait());
        }
    }

    pub(crate) fn kill_all(&mut self) {
        (1..=self.addresses.len()).for_each(|id| self.kill(id));
    }

    /// Returns a command whose standard output also has its errors.
    pub(crate) fn shell(&self, line: &str) -> Command {
        let program = Program::Current.path();
        let (programs, path) =
            (program.parent().unwrap().display(), std::env::var("PATH").unwrap());
        let profile = Some(self.path("certs/user-admin/profile.properties"));
        let mut shell = Command::new("bash");
        shell.args(["-eo", "pipefail", "-c", &format!("exec 2>&1; {line}")]);
        shell.current_dir(self.folder.path()).env("PATH", format!("{programs}:{path}"));
        shell.env("WAYMARK_BOOTSTRAP", self.addresses.join(","));
        shell.env("WAYMARK_PROFILE", profile.filter(|it| it.exists()).unwrap_or_default());
        shell
    }

    /// Runs a line that must end with this exit code and print these words.
    pub(crate) fn expect(&self, line: &str, code: i32, words: &str) -> String {
        let ran = self.shell(line).output().unwrap();
        let printed = String::from_utf8(ran.stdout).unwrap();
        let is_expected = ran.status.code() == Some(code) && printed.contains(words);
        assert!(is_expected, "{line}: {}: {printed}", ran.status);
        printed
    }

    pub(crate) fn run(&self, line: &str) -> String {
        self.expect(line, 0, "")
    }

    pub(crate) fn json(&self, line: &str) -> Value {
        let printed = self.run(&format!("{line} --output json"));
        serde_json::from_str(printed.lines().last().unwrap()).unwrap()
    }
}

impl Drop for Machines {
    fn drop(&mut self) {
        self.kill_all();
        if std::thread::panicking()
            && let Ok(logs) = self.shell("tail -n 15 node-*.log").output()
        {
            eprintln!("{}", String::from_utf8_lossy(&logs.stdout));
        }
    }
}
