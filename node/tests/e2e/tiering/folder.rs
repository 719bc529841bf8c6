//! Real nodes whose bucket is a folder.

use std::fs;
use std::path::{Path, PathBuf};

use futures::TryStreamExt as _;
use rustix::process::Signal;
use tempfile::TempDir;

use super::{
    assert_readable, await_offload, await_problem, cluster_with, create_tiered_topic, local_start,
    open, produce, restart_all, values,
};
use crate::cluster::{Cluster, TOPIC, eventually};
use crate::kafka_clients::requests::leader;
use crate::resources::only_development_cluster;
use crate::restarts::free_base_port;
use crate::running::Running;

pub(super) fn url_of(folder: &Path) -> String {
    format!("file://{}", folder.display())
}

pub(super) async fn start_with_folder() -> (TempDir, Cluster) {
    let bucket = tempfile::tempdir().unwrap();
    let cluster = cluster_with(&format!("url = '{}'", url_of(bucket.path()))).begin().await;
    create_tiered_topic(&cluster).await;
    (bucket, cluster)
}

/// Returns the files of the objects that hold records.
pub(crate) async fn parts(root: &Path) -> Vec<PathBuf> {
    let bucket = open(&format!("url = '{}'", url_of(root)), &[], "no server");
    let names: Vec<String> =
        bucket.list("").map_ok(|object| object.name).try_collect().await.unwrap();
    names.into_iter().filter(|name| name.contains("/part-")).map(|name| root.join(name)).collect()
}

/// Returns the file that holds the value at an offset, and the value's position in it.
async fn holder_of(root: &Path, offset: u32) -> (PathBuf, usize) {
    let value = values(offset..offset + 1);
    let value = value.trim_end().as_bytes();
    let find = |file: PathBuf| {
        let at = fs::read(&file).ok()?.windows(value.len()).position(|bytes| bytes == value)?;
        Some((file, at))
    };
    parts(root).await.into_iter().find_map(find).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn offloaded_records_leave_the_disks_and_outlast_their_leader_and_its_disk() {
    let (_bucket, mut cluster) = start_with_folder().await;
    produce(&cluster, 0..300);
    await_offload(&cluster, TOPIC).await;
    eventually("no node has a segment", async || {
        let mut files: Vec<_> =
            cluster.nodes().flat_map(|node| cluster.files(node, ".log")).collect();
        files.retain(|(_, bytes)| *bytes > 0);
        if files.is_empty() { Ok(()) } else { Err(files) }
    })
    .await;
    let killed = leader(&cluster.client().await, TOPIC).await;
    cluster.kill(killed);
    produce(&cluster, 300..400);
    assert_readable(&cluster, 400);
    await_offload(&cluster, TOPIC).await;
    cluster.lose_disk(killed);
    cluster.boot(killed);
    cluster.run("cluster health --wait 1m");
    cluster.run("cluster verify");
    assert_eq!(cluster.run(&format!("consume {TOPIC} --from 299 -n 2")), values(299..301));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_or_missing_object_is_named_and_never_served() {
    let (bucket, mut cluster) = start_with_folder().await;
    produce(&cluster, 0..100);
    await_offload(&cluster, TOPIC).await;
    let (file, at) = holder_of(bucket.path(), 50).await;
    let whole = fs::read(&file).unwrap();
    let mut damaged = whole.clone();
    damaged[at] = b'9';
    for content in [Some(damaged), None] {
        content.map_or_else(|| fs::remove_file(&file), |bytes| fs::write(&file, bytes)).unwrap();
        let reader = Running::start(&cluster, &format!("consume {TOPIC} --from beginning -e"));
        let report = await_problem(&cluster, "cannot be read from the bucket").await;
        assert!(report.contains(TOPIC) && report.contains("part-"), "{report}");
        reader.signal(Signal::TERM);
        let (_, read) = reader.wait().await;
        assert!(read.len() <= 50 && read.iter().zip(values(0..50).lines()).all(|(a, b)| a == b));
        fs::write(&file, &whole).unwrap();
        cluster.run("cluster health --wait 1m");
        assert_readable(&cluster, 100);
        restart_all(&mut cluster).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_uploaded_to_a_folder_that_the_nodes_do_not_share() {
    let (bucket, mut cluster) = start_with_folder().await;
    let own = tempfile::tempdir().unwrap();
    let (empty, missing) = (own.path().join("empty"), own.path().join("missing"));
    fs::create_dir(&empty).unwrap();
    cluster.set(2, "WAYMARK_BUCKET_URL", url_of(&empty));
    cluster.set(3, "WAYMARK_BUCKET_URL", url_of(&missing));
    restart_all(&mut cluster).await;
    produce(&cluster, 0..100);
    for words in ["its directory is not shared", "mount the share", "are waiting to be uploaded"] {
        await_problem(&cluster, words).await;
    }
    assert_eq!(local_start(&cluster).await, 0);
    let uploaded = [parts(bucket.path()).await, parts(&empty).await].concat();
    assert!(uploaded.is_empty(), "{uploaded:?}");
    assert!(!missing.exists());
    assert_readable(&cluster, 100);

    cluster.nodes().for_each(|node| cluster.set(node, "WAYMARK_BUCKET_URL", url_of(bucket.path())));
    restart_all(&mut cluster).await;
    await_offload(&cluster, TOPIC).await;
    assert_readable(&cluster, 100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_development_cluster_offloads_by_itself_and_keeps_its_bucket() {
    let _turn = only_development_cluster();
    let folder = tempfile::tempdir().unwrap();
    let (bucket, port) = (folder.path().join("new/100%ü"), free_base_port());
    let dev = format!("dev --nodes 1 --data {}/data --base-port {port}", folder.path().display());
    let run = async |words: &str, line: &str| {
        let mut command = Running::start_at(&format!("127.0.0.1:{port}"), words);
        let input = command.input.as_mut().unwrap();
        // A command that reads nothing may have ended already.
        let _ = tokio::io::AsyncWriteExt::write_all(input, line.as_bytes()).await;
        let (status, lines) = command.wait().await;
        assert!(status.success(), "{words}");
        lines.join("\n")
    };
    let mut first = Running::start_at("", &format!("{dev} --bucket {}", bucket.display()));
    first.read_until("bucket.local_retention = \"10 s\"").await;
    let create = first.read_until("waymark topic create").await;
    run(create.trim().strip_prefix("waymark ").unwrap(), "").await;
    run("topic alter greetings --set local.retention.ms=1", "").await;
    run("produce greetings -p 0", "hello\n").await;
    eventually("the record is in the bucket", async || {
        let described = run("topic describe greetings --output json", "").await;
        if described.contains("\"local_start\":1") { Ok(()) } else { Err(described) }
    })
    .await;
    first.signal(Signal::TERM);
    first.wait().await;

    let mut other =
        Running::start_at("", &format!("{dev} --bucket {}/other", folder.path().display()));
    other.read_stderr_until("omit --bucket").await;
    let mut second = Running::start_at("", &dev);
    second.read_until("100%ü").await;
    assert_eq!(run("consume greetings -e", "").await, "hello");
    second.signal(Signal::TERM);
    second.wait().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_cannot_use_the_bucket_leaves_its_readers_to_the_leader() {
    let bucket = tempfile::tempdir().unwrap();
    let cluster = cluster_with(&format!("url = '{}'", url_of(bucket.path())));
    let mut cluster = cluster.in_racks().begin().await;
    create_tiered_topic(&cluster).await;
    produce(&cluster, 0..500);
    await_offload(&cluster, TOPIC).await;
    cluster.run("cluster health --wait 1m");
    let follower = leader(&cluster.client().await, TOPIC).await % 3 + 1;
    cluster.set(follower, "WAYMARK_BUCKET_URL", url_of(&bucket.path().join("unmounted")));
    cluster.kill(follower);
    cluster.boot(follower);
    // With a small buffer, the consumer moves to the follower before the leader has sent it all.
    let settings = format!("-X client.rack=rack-{follower} -X fetch.max.bytes=65536");
    let consume = format!("consume {TOPIC} --from beginning -e {settings}");
    eventually("the follower has been asked, and has logged its failure", async || {
        assert!(cluster.run(&consume) == values(0..500), "records are missing");
        let log = cluster.log(follower);
        if log.contains("cannot download offloaded records") { Ok(()) } else { Err(log) }
    })
    .await;
}
