//! Exports and applies as users of `waymark dev --secure` that have only some rights.

use std::process::{Command, Output};

use super::ended;
use crate::cluster::Program;
use crate::kafka_clients::secured::cluster::{PASSWORD, SecuredCluster, SecuredPort};

/// Runs a command as the user `ann`.
fn as_ann(cluster: &SecuredCluster, words: &str) -> Output {
    let profile = cluster.file(&format!(
        "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.username=ann\n\
         sasl.password={PASSWORD}\nssl.ca.location={}\nbootstrap.servers={}\n",
        cluster.admin_file("ca.crt"),
        cluster.address(1, SecuredPort::Grpc),
    ));
    let mut command = Command::new(Program::Current.path());
    command.args(words.split_whitespace()).env("WAYMARK_PROFILE", profile).output().unwrap()
}

fn applied_by_ann(cluster: &SecuredCluster, flags: &str, text: &str) -> Output {
    as_ann(cluster, &format!("apply {} {flags}", cluster.file(text).display()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_owner_manages_its_prefix_and_hears_of_all_that_it_cannot_see() {
    let cluster = SecuredCluster::start(&[]).await;
    cluster.add_user("ann");
    for words in [
        "topic create pay-old salaries --partitions 1",
        "acl allow Role:pay --as owner --prefix pay-",
        "role add pay ann",
        "acl allow bob read --topic pay-old --topic salaries",
        "quota set --prefix pay- --partitions 10",
    ] {
        cluster.run(words);
    }
    let whole = cluster.run("export");
    assert!(!whole.contains(PASSWORD) && !whole.contains("incomplete"), "{whole}");
    let hidden = "topic \"salaries\" cannot be compared";
    let unreadable = ended(&applied_by_ann(&cluster, "--dry-run", &whole), 1, hidden);
    assert!(!unreadable.contains("Nothing to change"), "{unreadable}");
    ended(&applied_by_ann(&cluster, "--dry-run --prefix pay-", &whole), 0, "not compared: ");

    // An administrator's --prune must not remove what this export could not see.
    let partial = ended(&as_ann(&cluster, "export"), 0, "the acls may be incomplete");
    assert!(!partial.contains("salaries"), "{partial}");
    cluster.run_with("apply - --prune", &partial);
    assert_eq!(cluster.run("export"), whole);

    let own = ended(&as_ann(&cluster, "export --prefix pay-"), 0, "prefix = \"pay-\"");
    let more = own.replace("User:bob", "User:cy")
        + "[topics.pay-failed]\npartitions = 1\nerrors.deadletterqueue.group.enable = true\n\
           [groups.pay-workers]\nerrors.deadletterqueue.topic.name = \"pay-failed\"\n\
           [[subjects.pay-old-value.versions]]\ntype = \"AVRO\"\nschema = '\"long\"'\n";
    let raised = more.replace("partitions = 10\n", "partitions = 99\n");
    ended(&applied_by_ann(&cluster, "", &raised), 1, "may not alter-configs the cluster");
    assert_eq!(cluster.run("export"), whole);
    ended(&applied_by_ann(&cluster, "--prune", &more), 0, "Made 5 changes.");
    ended(&applied_by_ann(&cluster, "--prune --dry-run", &more), 0, "Nothing to change.");
    let left = cluster.run("acl list bob");
    assert!(left.contains("salaries") && !left.contains("pay-old"), "{left}");
    let empty = "format = 1\nprefix = \"pay-\"\n[limits.pay-]\npartitions = 10";
    ended(&applied_by_ann(&cluster, "--prune", empty), 1, "would lock itself out");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_administrator_cannot_prune_its_own_right_but_can_trade_it() {
    let cluster = SecuredCluster::start(&[]).await;
    cluster.add_user("ann");
    cluster.run("acl allow Role:admins all --all-resources");
    cluster.run("role add admins ann");
    let whole = ended(&as_ann(&cluster, "export"), 0, "admins = [\"ann\"]");
    let without_ann = whole.replace("[\"ann\"]", "[\"bob\"]");
    ended(&applied_by_ann(&cluster, "--prune", &without_ann), 1, "would lock itself out");
    assert_eq!(cluster.run("export"), whole);

    let traded = without_ann.replace("Role:admins", "User:ann");
    ended(&applied_by_ann(&cluster, "--prune", &traded), 0, "Made 4 changes.");
    assert_eq!(cluster.run("export"), traded);
}
