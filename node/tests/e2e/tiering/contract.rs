//! What every bucket must do, and what a folder must do besides.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt as _;
use futures::future::join_all;
use futures::stream::{self, StreamExt as _};
use waymark_node::storage::bucket::{Bucket, BucketErrorKind as Kind};

use super::open;

async fn listed(bucket: &dyn Bucket, folder: &str) -> Vec<(String, u64)> {
    let objects = bucket.list(folder).map_ok(|object| (object.name, object.bytes));
    let mut objects: Vec<_> = objects.try_collect().await.unwrap();
    objects.sort();
    objects
}

/// Checks an empty bucket, and leaves it empty.
pub(super) async fn check(bucket: &dyn Bucket) {
    assert_eq!(listed(bucket, "").await, []);
    reads_what_was_written(bucket).await;
    lists_whole_folders(bucket).await;
    has_one_winner_of_conditional_puts(bucket).await;
    let all: Vec<String> = listed(bucket, "").await.into_iter().map(|(name, _)| name).collect();
    bucket.delete(&[all, vec!["never/written".to_owned()]].concat()).await.unwrap();
    bucket.delete(&[]).await.unwrap();
    assert_eq!(listed(bucket, "").await, []);
}

async fn reads_what_was_written(bucket: &dyn Bucket) {
    let large = Bytes::from_iter((0..(9_u32 << 20) / 4).flat_map(u32::to_le_bytes));
    for data in [large, Bytes::new(), Bytes::from("0123456789")] {
        bucket.put("read/object", data.clone()).await.unwrap();
        assert!(bucket.get("read/object", None).await.unwrap() == data, "{} bytes", data.len());
    }
    assert_eq!(bucket.get("read/object", Some(2..5)).await.unwrap(), "234");
    assert_eq!(bucket.get("read/object", Some(8..20)).await.unwrap(), "89");
    let beyond = bucket.get("read/object", Some(10..20)).await;
    assert!(
        beyond.clone().map_or_else(|error| error.is_damage(), |rest| rest.is_empty()),
        "{beyond:?}"
    );
    for missing in ["read/other", "none/object"] {
        assert_eq!(bucket.get(missing, None).await.unwrap_err().kind, Kind::NotFound, "{missing}");
    }
    bucket.copy("read/object", "copies/a b+%ü").await.unwrap();
    bucket.delete(&["read/object".to_owned()]).await.unwrap();
    assert_eq!(bucket.get("copies/a b+%ü", None).await.unwrap(), "0123456789");
    assert_eq!(listed(bucket, "copies").await, [("copies/a b+%ü".to_owned(), 10)]);
    assert_eq!(bucket.copy("read/object", "copies/b").await.unwrap_err().kind, Kind::NotFound);
}

async fn lists_whole_folders(bucket: &dyn Bucket) {
    for name in ["t/a.1/u/list", "t/a.1/v/part-0", "t/a.10/w/list", "t/claim"] {
        bucket.put(name, "abc".into()).await.unwrap();
    }
    let own = ["t/a.1/u/list", "t/a.1/v/part-0"].map(|name| (name.to_owned(), 3));
    assert_eq!(listed(bucket, "t/a.1").await, own);
    assert_eq!(listed(bucket, "t/b").await, []);
    let mut folders = bucket.list_folders("t").await.unwrap();
    folders.sort();
    assert_eq!(folders, ["a.1", "a.10"]);
    assert!(bucket.list_folders("").await.unwrap().contains(&"t".to_owned()));
    assert_eq!(bucket.list_folders("t/b").await.unwrap(), [""; 0]);
}

async fn has_one_winner_of_conditional_puts(bucket: &dyn Bucket) {
    let put = |number: u8| bucket.put_if_absent("race/LOCK", vec![number].into());
    let outcomes = join_all((0..8).map(put)).await;
    let winner = bucket.get("race/LOCK", None).await.unwrap()[0];
    for (number, outcome) in (0..).zip(outcomes) {
        let expected = if number == winner { Ok(()) } else { Err(Kind::Exists) };
        assert_eq!(outcome.map_err(|error| error.kind), expected);
    }
    assert_eq!(listed(bucket, "race").await.len(), 1);
}

/// Checks a listing and a deletion of more objects than one request of a cloud takes.
pub(super) async fn check_many_objects(bucket: &dyn Bucket) {
    let names: Vec<String> = (0..1_010).map(|number| format!("many/{number:04}")).collect();
    let puts = stream::iter(&names).map(|name| bucket.put(name, "x".into())).buffer_unordered(16);
    puts.try_collect::<()>().await.unwrap();
    assert!(listed(bucket, "many").await.iter().map(|(name, _)| name).eq(&names));
    bucket.delete(&names).await.unwrap();
    assert_eq!(listed(bucket, "many").await, []);
}

fn in_folder(root: &Path) -> Arc<dyn Bucket> {
    open(&format!("url = 'file://{}'", root.display()), &[], "no server")
}

#[tokio::test]
async fn a_folder_is_a_bucket_and_keeps_no_empty_folder() {
    let root = tempfile::tempdir().unwrap();
    check(&*in_folder(root.path())).await;
    assert_eq!(fs::read_dir(&root).unwrap().count(), 0);
}

#[tokio::test]
async fn a_folder_lists_unfinished_files_and_is_never_left() {
    let outside = tempfile::tempdir().unwrap();
    let root = outside.path().join("bucket");
    fs::create_dir_all(root.join("a")).unwrap();
    fs::write(root.join("a/list.1.unfinished"), "li").unwrap();
    let bucket = in_folder(&root);
    assert_eq!(listed(&*bucket, "a").await, [("a/list.1.unfinished".to_owned(), 2)]);
    let absolute = outside.path().join("escaped");
    for name in ["../escaped", "a/../../escaped", absolute.to_str().unwrap()] {
        assert_eq!(bucket.put(name, "x".into()).await.unwrap_err().kind, Kind::Misconfigured);
    }
    assert!(!absolute.exists());
}

#[tokio::test]
async fn a_missing_folder_is_neither_created_nor_taken_for_an_empty_one() {
    let outside = tempfile::tempdir().unwrap();
    let root = outside.path().join("unmounted");
    let bucket = in_folder(&root);
    for error in [
        bucket.put("a/b", "x".into()).await.unwrap_err(),
        bucket.put_if_absent("b", "x".into()).await.unwrap_err(),
        bucket.get("a/b", None).await.unwrap_err(),
        bucket.list("a").try_next().await.unwrap_err(),
        bucket.list_folders("").await.unwrap_err(),
        bucket.delete(&["a/b".to_owned()]).await.unwrap_err(),
        bucket.copy("a/b", "a/c").await.unwrap_err(),
    ] {
        assert_eq!(error.kind, Kind::Misconfigured, "{error}");
        assert!(error.message.contains("mount the share"), "{error}");
    }
    assert!(!root.exists());
}

#[tokio::test]
async fn a_put_succeeds_while_other_nodes_empty_its_folders() {
    let root = tempfile::tempdir().unwrap();
    let node = async |number: u32| {
        let (bucket, name) = (in_folder(root.path()), format!("a/b/c/{number}"));
        for _ in 0..50 {
            bucket.put(&name, "x".into()).await.unwrap();
            assert!(listed(&*bucket, "a").await.contains(&(name.clone(), 1)));
            bucket.delete(std::slice::from_ref(&name)).await.unwrap();
        }
    };
    join_all((0..3).map(node)).await;
    assert_eq!(listed(&*in_folder(root.path()), "").await, []);
}
