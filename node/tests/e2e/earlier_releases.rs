//! Opens the data directories that released programs wrote. `node/tests/data/record.sh` made them,
//! and says what they hold.

use std::path::Path;
use std::process::Command;

use rustix::process::Signal;
use tempfile::TempDir;
use waymark_client::{Client, ProducerRecord};
use waymark_node::storage::shard_store::is_row_file;

use crate::cluster::{Program, eventually};
use crate::delivery_log::Ledger;
use crate::resources::Turn;
use crate::single_node::SingleNode;

pub(crate) const ARCHIVE_OF_THIS_BUILD: &str = concat!(env!("CARGO_PKG_VERSION"), ".tar.gz");

/// Asserts that the node has what `record.sh` wrote, and `more` behind it in partition 1.
async fn assert_whole(node: &SingleNode, client: &Client, more: &[&str]) {
    node.call("cluster health --wait 60s").await;
    let numbers: Vec<String> =
        (1..=3_100).map(|number| format!("{}:{number}", number - 1)).collect();
    assert_eq!(node.call(r"consume orders -p 0 -e -f %o:%v\n").await, numbers);
    let keyed = [&["a:first", "b:second"], more].concat();
    assert_eq!(node.call(r"consume orders -p 1 -e -f %k:%v\n").await, keyed);
    let admin = client.admin();
    let topics = admin.list_topics().await.unwrap();
    assert_eq!(topics.iter().map(|topic| &topic.name).collect::<Vec<_>>(), ["orders"]);
    let configs = admin.describe_configs("orders").await.unwrap();
    assert_eq!(configs.value("max.message.bytes"), Some("500000"));
    for (group, partition, offset) in [("billing", 0, 1_000), ("audit", 1, 2)] {
        let committed = admin.list_group_offsets(group).await.unwrap();
        let found = committed.iter().find(|commit| commit.at.partition == partition);
        assert_eq!(found.map(|commit| commit.position.offset), Some(offset), "{committed:?}");
    }
}

async fn opens_whole(archive: &Path) {
    // After the upgrade, the old program's groups move to a row file.
    let node = SingleNode::configure(
        "row_file_bytes = '0 B'\n[consensus]\ncheckpoint_interval = '200 ms'",
    );
    let mut unpack = Command::new("tar");
    assert!(unpack.arg("-xzf").arg(archive).current_dir(&node.folder).status().unwrap().success());
    let (running, client) = node.start().await;
    assert_whole(&node, &client, &[]).await;
    let history = node.call("group history billing").await;

    node.call("cluster upgrade --finish").await;
    let producer = Ledger::producer(&client).await;
    let record = ProducerRecord::new("orders").partition(1).key("c").value("third");
    producer.send(record).await.unwrap().await.unwrap();
    eventually("a checkpoint has packed groups", async || {
        let files = Command::new("find").arg(node.folder.path()).output().unwrap().stdout;
        let files = String::from_utf8(files).unwrap();
        files.lines().any(is_row_file).then_some(()).ok_or(files.clone())
    })
    .await;
    running.signal(Signal::KILL);
    running.wait().await;
    let (_running, client) = node.start().await;
    assert_whole(&node, &client, &["c:third"]).await;
    assert_eq!(node.call("group history billing").await, history);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_data_directory_of_every_release_opens_whole() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data");
    let mut archives: Vec<_> =
        folder.read_dir().unwrap().map(|file| file.unwrap().path()).collect();
    archives.retain(|path| path.extension().is_some_and(|extension| extension == "gz"));
    assert!(archives.len() >= 6, "{archives:?}");
    for archive in archives {
        println!("{}", archive.display());
        opens_whole(&archive).await;
    }
}

/// Runs a script of `node/tests/data` with this build, and returns the directory of its archive.
pub(crate) fn record_this_build(script: &str) -> TempDir {
    let _turn = Turn::wait();
    let directory = TempDir::new().unwrap();
    let mut record =
        Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data").join(script));
    let output = record.arg(Program::Current.path()).arg(directory.path()).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    directory
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "uses fixed ports; runs in .ci/run all"]
async fn the_script_that_records_a_release_works_with_this_build() {
    let directory = record_this_build("record.sh");
    opens_whole(&directory.path().join(ARCHIVE_OF_THIS_BUILD)).await;
}
