//! `cert init` and `cert renew` for nodes that have only their own folder, on another machine.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::cluster::Program;
use crate::resources::{Turn, free_ports};

const INIT: &str = "waymark cert init certs --config 1.toml --config 2.toml --config 3.toml";

/// Runs a script that must succeed, and returns all that it prints.
async fn run(folder: &Path, script: &str) -> String {
    let script = format!("exec 2>&1; waymark() {{ \"$PROGRAM\" \"$@\"; }}; {script}");
    let mut shell = Command::new("bash");
    shell.args(["-ec", &script]).env("PROGRAM", Program::Current.path()).current_dir(folder);
    let ran = shell.output().await.unwrap();
    let printed = String::from_utf8(ran.stdout).unwrap();
    assert!(ran.status.success(), "{script}: {printed}");
    printed
}

/// Writes three configurations with seeds, and returns the metrics port of the first.
fn write_configurations(folder: &Path) -> u16 {
    let ports = [(); 3].map(|()| free_ports::<3>());
    let seeds = ports.map(|[_, peer, _]| format!("127.0.0.1:{peer}"));
    for (id, [client, peer, metrics]) in (1..).zip(ports) {
        let text = format!(
            "[node]\nid = {id}\ndata = 'data-{id}'\n\
             [listen]\nclient = '127.0.0.1:{client}'\npeer = '127.0.0.1:{peer}'\n\
             [cluster]\nseeds = {seeds:?}\nshards_per_node = 1\n\
             [metrics]\naddress = '127.0.0.1:{metrics}'\n[console]\naddress = 'off'\n\
             [journal]\nfile_bytes = '8 MiB'\n\
             [store]\nmin_free_bytes = '64 MiB'\ncritical_free_bytes = '32 MiB'\n"
        );
        fs::write(folder.join(format!("{id}.toml")), text).unwrap();
    }
    ports[0][2]
}

fn start_node(folder: &Path, id: u32) -> Child {
    let mut node = Command::new(Program::Current.path());
    node.args(["node", "--config", &format!("machines/node-{id}/node.toml")]).current_dir(folder);
    node.stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap()
}

#[tokio::test]
async fn nodes_with_seeds_start_from_copies_of_their_folders_also_after_a_renewal() {
    const HEALTH: &str =
        "waymark cluster health --wait 60s --profile vault/user-admin/profile.properties";
    let (_turn, folder) = (Turn::wait(), tempfile::tempdir().unwrap());
    let folder = folder.path();
    let metrics = write_configurations(folder);
    let printed = run(folder, INIT).await;
    assert!(
        printed.contains("/metrics remains unauthenticated")
            && printed.contains("--secure-metrics"),
        "{printed}"
    );
    assert!(!run(folder, &format!("{INIT} --secure-metrics")).await.contains("note:"));
    let profile = fs::read_to_string(folder.join("certs/user-admin/profile.properties")).unwrap();
    assert_eq!(profile.matches("127.0.0.1:").count(), 3, "{profile}");

    run(folder, "mv certs vault; mkdir machines; cp -r vault/node-* machines").await;
    let mut nodes = [1, 2, 3].map(|id| start_node(folder, id));
    run(folder, HEALTH).await;
    run(folder, "waymark cert renew vault --all; cp -r vault/node-* machines").await;
    nodes[0].kill().await.unwrap();
    nodes[0] = start_node(folder, 1);
    run(folder, &format!("{HEALTH} --bootstrap {}", first_address(&profile))).await;

    let mut scraper = TcpStream::connect(("127.0.0.1", metrics)).await.unwrap();
    scraper.write_all(b"GET /metrics HTTP/1.1\r\nhost: localhost\r\n\r\n").await.unwrap();
    let mut page = String::new();
    scraper.read_to_string(&mut page).await.unwrap();
    assert!(page.contains("/metrics requires TLS"), "{page}");
}

fn first_address(profile: &str) -> &str {
    profile.split(['=', ',']).nth(1).unwrap()
}

#[tokio::test]
async fn cert_init_keeps_a_chosen_folder_and_names_the_nodes_that_it_cannot_serve() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    write_configurations(folder);
    let printed = run(folder, "waymark cert init certs --config 1.toml").await;
    assert!(printed.contains("none of the configuration files is for the seed"), "{printed}");

    let twins = "cp 1.toml twin.toml; ! waymark cert init certs --config 1.toml --config twin.toml";
    assert!(run(folder, twins).await.contains("1.toml also configures node 1"));

    let edits = "sed -i 's|^dir = .*|dir = \"/edited\"|' certs/node-1/node.toml; \
                 printf '[tls]\\ndir = \"/given\"\\n' >> 2.toml; sed -i /^client/s/127.0.0.1/0.0.0.0/ 3.toml";
    let printed = run(folder, &format!("{edits}; {INIT}")).await;
    assert!(printed.contains("`waymark cert node certs 3 --host NAME`"), "{printed}");
    for (id, chosen) in [(1, "/edited"), (2, "/given")] {
        let copy = fs::read_to_string(folder.join(format!("certs/node-{id}/node.toml"))).unwrap();
        assert!(copy.contains(&format!("dir = {chosen:?}")), "{copy}");
    }
}

#[tokio::test]
async fn a_repeated_cert_init_loses_no_earlier_choice() {
    let folder = tempfile::tempdir().unwrap();
    let folder = folder.path();
    let read = |file: &str| fs::read_to_string(folder.join("certs").join(file)).unwrap();
    write_configurations(folder);
    run(folder, &format!("{INIT} --secure-metrics")).await;
    let profile = read("user-admin/profile.properties");
    let edit = r#"printf '[bucket]\nread_rate = "1 MiB"\n' >> certs/node-1/node.toml"#;
    let printed = run(folder, &format!("{edit}; {INIT}")).await;
    assert_eq!(printed.matches("node.toml.previous").count(), 1, "{printed}");
    assert!(read("node-1/node.toml.previous").contains("read_rate"));
    assert!(read("node-1/node.toml").contains("metrics = \"required\""));
    run(folder, "waymark cert init certs").await;
    assert_eq!(read("user-admin/profile.properties"), profile);
}
