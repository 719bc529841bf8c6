//! A command that makes several changing calls changes nothing if one of them would be refused.

use crate::cluster::{Cluster, Program};

async fn one_node() -> Cluster {
    Cluster::of_size(1, Program::Current, "").begin().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_part_of_topic_alter_leaves_the_other_undone() {
    let cluster = one_node().await;
    cluster.run("topic create logs -p 3 -c retention.ms=5000000");
    cluster.run("quota set --prefix logs --partitions 4");
    let admin = cluster.client().await.admin();
    let now = async || {
        let settings = admin.describe_configs("logs").await.unwrap();
        let partitions = admin.count_partitions("logs").await.unwrap().unwrap();
        format!("{partitions} {}", settings.value("retention.ms").unwrap())
    };
    for refused in ["1 --set retention.ms=1000", "5 --set retention.ms=1000", "4 --set no.key=1"] {
        cluster.fail(&format!("topic alter logs -p {refused}"));
        assert_eq!(now().await, "3 5000000", "{refused}");
    }
    cluster.run("topic alter logs -p 4 --set retention.ms=1000");
    assert_eq!(now().await, "4 1000");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_record_is_deleted_if_one_partition_is_missing_or_too_short() {
    let cluster = one_node().await;
    cluster.run("topic create logs -p 2");
    cluster.run_with("produce logs -p 0", "a\nb\nc\n");
    cluster.run_with("produce logs -p 1", "d\n");
    for refused in ["2", "end -p 0,7"] {
        cluster.fail(&format!("topic delete-records logs --before {refused}"));
        assert_eq!(cluster.run("consume logs -e").lines().count(), 4, "{refused}");
    }
    cluster.run("topic delete-records logs --before 1");
    assert_eq!(cluster.run("consume logs -e"), "b\nc\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_subject_keeps_its_mode_if_its_new_level_is_refused() {
    let cluster = one_node().await;
    cluster.run("schema set orders --mode readonly --compatibility full");
    cluster.run("schema set --mode readonly");
    let unlock = "schema set orders --mode default --compatibility none";
    assert!(cluster.fail(unlock).contains("READONLY"));
    cluster.run("schema set --mode default --compatibility forward");
    assert!(cluster.fail("schema set orders --compatibility none").contains("READONLY"));
    assert!(cluster.run(unlock).contains("level NONE and the mode READWRITE"));
}
